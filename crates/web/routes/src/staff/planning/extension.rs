//! What a longer validity does to coupons that have expired (docs/decisions/0046).

use std::time::Duration;

use dibs_api::{
    findings::FindingKind,
    plan::{PlanStatement, StatementKind, StatementValue},
};
use dibs_decide::{Campaign, Status, Win};
use dibs_flow::{
    now,
    rows::{Reading, Usage},
};
use dibs_model::{CampaignSpec, Rank, Timestamp};

use crate::{
    table_reader::{Uses, WAIT},
    view::expired_rows,
    wire::problem::{Problem, ProblemType},
    write::{Outline, Write},
};

/// How long an extension waits for rows without which it must be rejected.
const SCAN_WAIT: Duration = Duration::from_secs(300);

/// The effect of a change on the coupons that it gives a later expiry.
#[derive(Default)]
pub(super) struct Extension {
    /// Whether a new expiry is in the future. Only such coupons are counted.
    extends_coupons: bool,
    usable_again: u64,
    stay_expired: u64,
    /// Expired coupons whose rows cannot be read.
    unknown: u64,
    /// See [`expired_rows::record`].
    rows: Vec<(Rank, Option<Timestamp>)>,
}

impl Extension {
    /// Counts the expired coupons that the change from `before` to `after` makes usable again, and those that
    /// stay expired. Reads the shop's table only if the change gives a coupon a later expiry.
    pub(super) async fn survey(
        write: &Write,
        before: &CampaignSpec,
        after: &CampaignSpec,
    ) -> Result<Extension, Problem> {
        let mut extension = Extension::default();
        if !after.moves_expiries_of(before) {
            return Ok(extension);
        }

        let now = now();
        let expires_later = |campaign: &Campaign, win: &Win<'_>| {
            win.issued
                && matches!(win.status, Status::Won | Status::Expired)
                && expiry_under(after, campaign, win) > expiry_under(before, campaign, win)
        };
        let mut any_expires_later = false;
        let mut any_has_expired = false;
        write
            .visit_wins(|campaign, win| {
                if expires_later(campaign, win) {
                    any_expires_later = true;
                    any_has_expired |= expiry_under(before, campaign, win) <= now;
                }
            })
            .await?;
        if !any_expires_later {
            return Ok(extension);
        }

        // If the shop may have marked rows as expired, the effect of the change is unknown without them.
        let can_be_marked = write.app.host.table_of(before).is_some_and(|table| table.has_expired_status());
        let wait = if can_be_marked && any_has_expired { SCAN_WAIT } else { WAIT };
        let uses = write.app.present_uses_of(&write.variable, wait).await;
        write
            .visit_wins(|campaign, win| {
                if !expires_later(campaign, win) {
                    return;
                }
                let reading = uses.of(win);
                if expiry_under(after, campaign, win) > now {
                    extension.extends_coupons = true;
                    extension.add(campaign, win, reading, now);
                } else if reading.usage == Usage::Expired {
                    // The coupon is expired under both dates, but its owner must see the row's date.
                    extension.rows.push((win.rank, Some(present_expiry(campaign, win, reading).min(now))));
                }
            })
            .await?;

        if matches!(uses, Uses::Unknown) && can_be_marked && extension.unknown > 0 {
            return Err(Problem::new(ProblemType::LedgerUnavailable).detail(
                "Dibs has not been able to read which rows of your coupon table are marked as expired. Nothing was changed. Try again",
            ));
        }
        Ok(extension)
    }

    fn add(&mut self, campaign: &Campaign, win: &Win<'_>, reading: Reading, now: Timestamp) {
        let expiry = present_expiry(campaign, win, reading);
        let has_expired = expiry <= now;
        let date_of_shop = if reading.is_expiry_skipped { None } else { reading.valid_until };

        match reading.usage {
            Usage::Used | Usage::Cancelled => {}
            _ if win.status == Status::Expired => self.stay_expired += 1,
            Usage::Unknown => self.unknown += u64::from(has_expired),
            // Dibs overwrites neither the shop's status nor its date.
            usage if usage == Usage::Expired || has_expired && date_of_shop.is_some() => {
                self.stay_expired += 1;
                self.rows.push((win.rank, Some(expiry.min(now))));
            }
            _ if campaign.is_withdrawing_rank(win.rank) || campaign.is_recalled(win) => {
                self.stay_expired += u64::from(has_expired);
            }
            _ => {
                self.usable_again += u64::from(has_expired);
                self.rows.push((win.rank, date_of_shop));
            }
        }
    }

    /// Adds the counts to a plan. Coupons that stay expired make them a warning.
    pub(super) fn add_to(&self, outline: Outline, id: &str) -> Outline {
        if !self.extends_coupons {
            return outline;
        }
        let Extension { usable_again, stay_expired, unknown, .. } = *self;

        let unknown = (unknown > 0).then_some(unknown);
        let unread =
            unknown.map_or(String::new(), |count| format!(" Expired coupons whose use is unknown: {count}."));
        let text = format!(
            "Coupons that become usable again: {usable_again}. Coupons that stay expired: {stay_expired}.{unread}"
        );
        let value = StatementValue {
            usable_again: Some(usable_again),
            stay_expired: Some(stay_expired),
            unknown,
            ..StatementValue::default()
        };

        if stay_expired == 0 {
            return outline.with_term(PlanStatement { kind: StatementKind::Extension, text, value });
        }
        let mut found = FindingKind::StayExpired.found().valued(value).of(id);
        found.message += &format!(" {text}");
        outline.with_mistake(found)
    }

    /// Tells all nodes which rows stay expired. Call it before the change, so that no crash leaves them shown
    /// as valid.
    pub(super) async fn record(self, write: &Write) -> Result<(), Problem> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let id = write.variable.clone();
        write.app.with_settings(move |settings| expired_rows::record(settings, &id, &self.rows)).await
    }
}

/// The expiry of a coupon before the change. If its row has a date, that date counts.
fn present_expiry(campaign: &Campaign, win: &Win<'_>, reading: Reading) -> Timestamp {
    reading.valid_until.or(campaign.valid_until(win)).unwrap_or(Timestamp::NEVER)
}

/// The expiry that a definition gives to a win.
fn expiry_under(spec: &CampaignSpec, campaign: &Campaign, win: &Win<'_>) -> Timestamp {
    let terms = spec.allotment.has_times().then(|| campaign.terms(win)).flatten();
    let combination = terms.and_then(|terms| spec.allotment.combination(&terms.choice, &terms.facts).ok());
    let of_choice =
        combination.map_or(Timestamp::NEVER, |combination| spec.allotment.times_of(combination).valid_until);
    spec.coupon_end(campaign.round_of(win), campaign.validity_start(win)).min(of_choice)
}
