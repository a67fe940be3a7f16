//! A server for tests with invalid requests and slow clients.

use serde_json::json;

use super::{
    contract::Api,
    http::{Connection, Response},
    server::Server,
};

/// Path of claims in campaign `c`.
pub(crate) const CLAIM: &str = "/v1/campaigns/c/claims";
pub(crate) const MIB: u64 = 1024 * 1024;
/// Memory growth that is allowed for the allocator and the ledger's cache.
pub(crate) const MEMORY_TOLERANCE: u64 = 32 * MIB;

/// A server with an open campaign `c`. After invalid requests or slow clients, [`Target::expect_healthy`]
/// checks it.
pub(crate) struct Target {
    pub(crate) server: Server,
    /// Resident memory before the test, in bytes.
    memory: u64,
}

impl Target {
    pub(crate) fn new(args: &[&str]) -> Target {
        let server = Server::start(args);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 100_000, "per_user_limit": 1_000}))
            .expect_status(201);
        api.claim("c", "first").expect_status(201);
        let memory = server.memory();
        Target { server, memory }
    }

    pub(crate) fn api(&self) -> Api<'static> {
        Api::new(&self.server.address)
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::open(&self.server.address)
    }

    /// Sends bytes on a new connection and returns the response, if there is one.
    pub(crate) fn send_raw(&self, bytes: impl AsRef<[u8]>) -> Option<Response> {
        let mut connection = self.connect();
        connection.send(bytes);
        connection.read_response()
    }

    /// Checks that the server still answers requests, and that its memory has grown by `max_growth` bytes at
    /// most.
    #[track_caller]
    pub(crate) fn expect_healthy(&self, max_growth: u64) {
        let user = format!("after-{}", self.server.open_files());
        let win = self.api().claim("c", &user);
        assert!([200, 201].contains(&win.status), "{}", win.text());
        assert_eq!(self.api().get("/healthz").status, 200);
        let grown = self.server.memory().saturating_sub(self.memory);
        assert!(
            grown <= max_growth,
            "memory has grown by {} KiB, more than {} KiB",
            grown / 1024,
            max_growth / 1024
        );
    }
}
