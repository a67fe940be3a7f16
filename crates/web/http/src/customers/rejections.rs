//! Tells whether customers' claims get as far as a verdict. No backend sees the responses to an event page.
//!
//! Only customers whom a token, a link or a header has identified count, because everybody can send other
//! claims.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, RandomState},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use dibs_flow::now;
use dibs_model::Timestamp;

use crate::{
    App,
    caller::jwt::IN_A_ROW,
    wire::problem::{Problem, ProblemType},
};

/// Time after its latest rejection at which a streak ends, even if no claim has got a verdict.
const FORGET_AFTER_SECONDS: u32 = 3_600;
/// Longest cause, in characters. It can quote a request.
const CAUSE_CHARS: usize = 300;

/// The campaigns whose latest claims were rejected on this node.
#[derive(Default)]
pub(crate) struct Rejections {
    /// Whether a verdict would change nothing. A rush only reads it, and takes no lock.
    is_clear: AtomicBool,
    latest: Mutex<Latest>,
    hasher: RandomState,
}

#[derive(Default)]
struct Latest {
    /// Whether any customer has got a verdict since the start.
    has_verdict: bool,
    streaks: BTreeMap<String, Streak>,
    /// By campaign, the invalid claims of the streaks that were too short to be reported.
    scattered: BTreeMap<String, Scattered>,
}

/// The rejections in a campaign since its latest verdict.
struct Streak {
    /// Hashes of at most [`IN_A_ROW`] user ids.
    customers: BTreeSet<u64>,
    cause: String,
    /// Whether the latest claim was invalid, so that repeating it cannot help.
    is_invalid: bool,
    at: Timestamp,
}

/// Invalid claims between the verdicts of other customers, as when only one of two logins has ids that fit.
struct Scattered {
    claims: usize,
    cause: String,
    at: Timestamp,
}

impl Latest {
    fn forget_old_rejections(&mut self) {
        let now = now();
        let is_recent = |at: Timestamp| now < at.plus_seconds(FORGET_AFTER_SECONDS);
        self.streaks.retain(|_, streak| is_recent(streak.at));
        self.scattered.retain(|_, scattered| is_recent(scattered.at));
    }

    fn end_streak(&mut self, campaign: &str) {
        let Some(Streak { customers, cause, is_invalid, at }) = self.streaks.remove(campaign) else { return };
        if is_invalid && customers.len() < IN_A_ROW {
            let earlier = self.scattered.get(campaign).map_or(0, |scattered| scattered.claims);
            let claims = earlier + customers.len();
            self.scattered.insert(campaign.to_owned(), Scattered { claims, cause, at });
        }
    }
}

impl Rejections {
    fn latest(&self) -> MutexGuard<'_, Latest> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record_verdict(&self, campaign: &str) {
        if self.is_clear.load(Ordering::Relaxed) {
            return;
        }
        // If the lock is taken, the next verdict does this.
        let Ok(mut latest) = self.latest.try_lock() else { return };
        latest.has_verdict = true;
        latest.forget_old_rejections();
        latest.end_streak(campaign);
        self.is_clear.store(latest.streaks.is_empty(), Ordering::Relaxed);
    }

    fn record_rejection(&self, campaign: &str, user: &str, problem: &Problem) {
        let cause = problem.to_string().chars().take(CAUSE_CHARS).collect();
        let mut latest = self.latest();
        self.is_clear.store(false, Ordering::Relaxed);

        let mut customers =
            latest.streaks.remove(campaign).map(|streak| streak.customers).unwrap_or_default();
        if customers.len() < IN_A_ROW {
            customers.insert(self.hasher.hash_one(user));
        }
        let is_invalid = problem.is(ProblemType::InvalidRequest);
        latest.streaks.insert(campaign.to_owned(), Streak { customers, cause, is_invalid, at: now() });
    }
}

impl App {
    /// Notes how the claim of an identified customer has ended. `problem` is that of its response.
    pub(crate) fn record_customer_claim(&self, campaign: &str, user: &str, problem: Option<&Problem>) {
        match problem {
            // An outage has findings of its own.
            Some(problem) if !problem.is_refusal() || problem.is(ProblemType::UnknownCampaign) => {}
            Some(problem) if !problem.is_verdict() && !problem.is(ProblemType::NotEligible) => {
                if self.flow.partition(campaign).state().listing(campaign).is_some() {
                    self.rejections.record_rejection(campaign, user, problem);
                }
            }
            _ => self.rejections.record_verdict(campaign),
        }
    }

    /// The campaigns whose customers get no verdict, each with the latest cause.
    ///
    /// Before the first verdict, one customer is enough. Later, a few may send claims that are really wrong.
    pub fn rejected_campaigns(&self) -> BTreeMap<String, String> {
        let mut latest = self.rejections.latest();
        latest.forget_old_rejections();

        let enough = if latest.has_verdict { IN_A_ROW } else { 1 };
        let streaks = latest.streaks.iter().filter(|(_, streak)| streak.customers.len() >= enough);
        streaks.map(|(campaign, streak)| (campaign.clone(), streak.cause.clone())).collect()
    }

    /// The campaigns in which many claims are invalid while others get a verdict, each with their number and
    /// the latest cause.
    pub fn partly_rejected_campaigns(&self) -> Vec<(String, usize, String)> {
        let mut latest = self.rejections.latest();
        latest.forget_old_rejections();

        let many = latest.scattered.iter().filter(|(_, scattered)| scattered.claims >= IN_A_ROW);
        many.map(|(campaign, scattered)| (campaign.clone(), scattered.claims, scattered.cause.clone()))
            .collect()
    }
}
