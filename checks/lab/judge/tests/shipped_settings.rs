//! The checks of one server cannot import the server, so they have a copy of its default settings. This test keeps the
//! copy true.

use raftlab_api::protocol::Protocol;
use raftlab_core::DiskIo;
use raftlab_one_server::{SHIPPED_FEATURES, shipped_limits};

#[test]
fn one_server_is_checked_with_the_default_settings_of_the_server() {
    let shipped = Protocol::default();

    assert_eq!(SHIPPED_FEATURES, shipped.features());
    assert_eq!(shipped_limits(), raftlab_replica::network::wire::limits());
    assert_eq!(shipped.settings(0).unwrap().disk_io, DiskIo::default());
}
