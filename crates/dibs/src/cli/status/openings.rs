//! Runs the pre-launch checks of the campaigns that open next.

use anyhow::Context;
use dibs_api::campaigns::{Campaign, CampaignState};
use serde_json::Value;

use super::attention::Item;
use crate::cli::api_client::{ApiClient, encode_segment};

/// Maximum number of campaigns that are checked. Each check queries the database, and follows the page's link.
const CAMPAIGNS: usize = 10;
const SOURCE: &str = "checks";

/// The checks that did not pass cleanly.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) failures: Vec<Item>,
    pub(super) warnings: Vec<Item>,
}

pub(super) fn check(api: &ApiClient, campaigns: &[Campaign]) -> Findings {
    let mut scheduled = Vec::from_iter(campaigns.iter().filter(|one| one.state == CampaignState::Scheduled));
    scheduled.sort_by_key(|campaign| campaign.next_opening.as_ref().map(|opening| opening.at));
    let mut findings = Findings::default();
    for Campaign { id, .. } in scheduled.into_iter().take(CAMPAIGNS) {
        if let Err(error) = findings.add_checks_of(api, id) {
            findings.failures.push(Item::new(SOURCE, &format!("Cannot check {id}: {error:#}")));
        }
    }
    findings
}

impl Findings {
    fn add_checks_of(&mut self, api: &ApiClient, id: &str) -> anyhow::Result<()> {
        let body = api.get(&format!("/v1/campaigns/{}/checks", encode_segment(id)))?.into_body()?;
        for check in body["checks"].as_array().context("the response lacks the checks")? {
            if check["ok"] != true {
                self.failures.push(describe(id, check, "fails"));
            } else if check["warning"] == true {
                self.warnings.push(describe(id, check, "warns"));
            }
        }
        Ok(())
    }
}

fn describe(id: &str, check: &Value, result: &str) -> Item {
    let name = check["name"].as_str().unwrap_or_default();
    let cause = check["value"]["error"].as_str().unwrap_or("the event's page in the console explains why");
    Item::new(SOURCE, &format!("The pre-launch check `{name}` of {id} {result}: {cause}"))
}
