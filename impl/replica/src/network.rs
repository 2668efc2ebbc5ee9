//! The exchange of datagrams between servers, without a socket.
//!
//! | module | contents |
//! |---|---|
//! | [`endpoint`] | admission, greetings, addresses, lost and overtaken datagrams |
//! | [`wire`] | format of the datagrams |
//! | [`peers`] | names and addresses of the servers |

pub mod endpoint;
pub mod peers;
pub mod wire;
