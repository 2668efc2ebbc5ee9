//! `check steps` cannot import the server, so it has a copy of its default settings. This test keeps the copy true.

use raftlab_core::DiskIo;
use raftlab_node::protocol::Protocol;
use raftlab_spec::one_server::{QUICK, SHIPPED};

#[test]
fn a_row_of_check_steps_has_the_default_settings_of_the_server() {
    let row = QUICK
        .iter()
        .find(|row| row.with == SHIPPED)
        .expect("the default check has such a row");
    let shipped = Protocol::default();

    assert_eq!(row.config().features(), shipped.features());
    assert_eq!(*row.config().limits(), raftlab_node::wire::limits(1500));
    assert_eq!(shipped.settings(0).unwrap().disk_io, DiskIo::default());
}
