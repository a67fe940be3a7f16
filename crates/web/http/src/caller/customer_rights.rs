//! What a signed-in customer may do in a campaign. Adding a login for one event must not open the others
//! (docs/decisions/0072).

use dibs_model::CampaignSpec;

use super::access::Caller;
use crate::{
    App,
    wire::problem::{Problem, ProblemType},
};

/// The shared value that says, as `true` or `false`, whether customers could claim before campaigns had
/// `customers_claim`. This is a stored format.
pub const CUSTOMERS_COULD_CLAIM: &str = "customers-could-claim";

impl App {
    /// The campaign's `customers_claim`. An older campaign has what held in its installation.
    pub fn customers_claim(&self, spec: &CampaignSpec) -> bool {
        spec.customers_claim.unwrap_or_else(|| {
            self.flow.settings().shared_value(CUSTOMERS_COULD_CLAIM).is_some_and(|value| value == "true")
        })
    }

    /// Whether customers have a login, but may not claim with it. Demo users need no setting.
    pub fn keeps_customers_out(&self, spec: &CampaignSpec) -> bool {
        self.users.is_login() && !self.customers_claim(spec)
    }

    /// Whether the caller is a customer, and only the backend may claim in this campaign.
    pub(crate) fn is_kept_out(&self, caller: &Caller, id: &str) -> bool {
        is_customer(caller) && self.spec_has(id, |spec| self.keeps_customers_out(spec))
    }

    /// Rejects a customer's confirmation or cancellation in an older campaign that only the backend could
    /// use. Its flags are off, because nobody needed them.
    pub(crate) fn check_customer_may_act(&self, caller: &Caller, id: &str) -> Result<(), Problem> {
        let is_of_backend =
            |spec: &CampaignSpec| spec.customers_claim.is_none() && self.keeps_customers_out(spec);
        if is_customer(caller) && self.spec_has(id, is_of_backend) { Err(backend_only(id)) } else { Ok(()) }
    }

    fn spec_has(&self, id: &str, holds: impl FnOnce(&CampaignSpec) -> bool) -> bool {
        self.flow.partition(id).state().campaign(id).is_some_and(|campaign| holds(campaign.spec()))
    }
}

/// A personal link is an invitation to its campaign, and an API key acts for the shop.
fn is_customer(caller: &Caller) -> bool {
    caller.has_login() && caller.role().is_none()
}

pub(crate) fn backend_only(id: &str) -> Problem {
    let fix = format!("set customers_claim: `dibs campaign change {id} --customers-claim`");
    Problem::new(ProblemType::BackendOnly)
        .detail(format!("it needs an API key. To let customers act for themselves, {fix}"))
        .field("customers_claim")
}
