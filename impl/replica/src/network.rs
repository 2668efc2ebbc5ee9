//! The exchange of datagrams between servers, without a socket.
//!
//! | module | contents |
//! |---|---|
//! | [`endpoint`] | admission, greetings, addresses, lost and overtaken datagrams |
//! | [`wire`] | format of the datagrams |

pub mod endpoint;
pub mod wire;
