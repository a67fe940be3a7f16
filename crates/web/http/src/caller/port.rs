//! The listeners of a server, and what customers can reach.

use super::access::Access;

/// Routes that customers need. A new route is not public until it is listed here.
const PUBLIC_ROUTES: [&str; 11] = [
    "/e/{id}",
    "/v1/campaigns/{id}/status",
    "/v1/campaigns/{id}/choices",
    "/v1/campaigns/{id}/claims",
    "/v1/campaigns/{id}/claims/{user}",
    "/v1/campaigns/{id}/claims/{user}/confirm",
    "/v1/campaigns/{id}/claims/{user}/cancel",
    "/v1/users/{user}/coupons",
    "/v1/symbols",
    "/healthz",
    "/readyz",
];

/// The listener at which a request has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// Serves everything.
    Main,
    /// Serves only what customers need. API keys mean nothing here.
    Public,
}

impl Port {
    /// Whether it has this route.
    pub fn serves(self, route: &str) -> bool {
        self == Port::Main || PUBLIC_ROUTES.contains(&route)
    }

    /// Who may call a route here.
    pub fn restrict(self, access: Access) -> Access {
        match (self, access) {
            (Port::Public, Access::User(roles)) => Access::Customer(roles),
            _ => access,
        }
    }
}
