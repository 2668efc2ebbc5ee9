//! Clients for tests.

use raftlab_core::Time;
use raftlab_replica::store::Operation;
use raftlab_sim::{ClientId, ClientRequest, ClientResponse, Simulation};

use crate::support::SECOND;

/// Returns a request to write "1" to `key` without a session, so that it takes a single log entry.
pub fn put_once(key: &str) -> ClientRequest {
    ClientRequest::ExecuteOnce(Operation::Put {
        key: key.into(),
        value: "1".into(),
    })
}

/// Sends a request and returns its response.
pub fn request(
    simulation: &mut Simulation,
    client: ClientId,
    client_request: ClientRequest,
) -> ClientResponse {
    simulation.request(client, client_request);
    let until = Time(simulation.now().0 + 10 * SECOND);
    simulation.run(until).expect("every request ends").response
}

/// Sends a request for an operation, and asserts that it is executed.
#[track_caller]
pub fn execute(simulation: &mut Simulation, client: ClientId, client_request: ClientRequest) {
    let response = request(simulation, client, client_request);
    assert!(matches!(response, ClientResponse::Done(_)), "{response:?}");
}

/// Runs the simulation for some time, in which no client may get a response.
pub fn run_for(simulation: &mut Simulation, micros: u64) {
    let until = Time(simulation.now().0 + micros);
    assert_eq!(simulation.run(until), None);
}
