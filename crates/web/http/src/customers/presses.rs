//! Attempts: records them, and shows the opening of a campaign.

use dibs_api::{
    Time,
    intake::Rejection,
    live::{LastCoupon, Opening, OpeningCrowd, OpeningPress},
};
use std::{fmt::Display, sync::Arc, time::Duration};

use axum::{Json, extract::State};
use dibs_decide::Claim;
use dibs_flow::{
    Flow, Partition, Unfit,
    intake::{Attempt, Attempts, Subscription},
};
use dibs_model::{Counter, Shortage, Timestamp, Verdict};
use dibs_presses::{FirstPress, PressAnswer, PressCounts, PressReader, Recorder, STEP_MS, now_us};
use tokio::time::timeout;

use crate::{
    App,
    wire::{extract::Path, problem::Problem},
};

/// Longest time for reading the attempts.
const READ_TIME: Duration = Duration::from_secs(20);

/// Where attempts are recorded and read.
#[derive(Clone)]
pub struct Presses {
    /// Takes the answered attempts.
    pub recorder: Arc<Recorder>,
    /// Reads the attempts of all nodes.
    pub reader: Arc<PressReader>,
}

impl Presses {
    /// Records the response to a claim. Unknown campaigns are left out, because anybody can name any number
    /// of them.
    pub(crate) fn record(
        &self,
        partition: &Partition,
        (id, Claim { user, params, .. }): (&str, Claim<'_>),
        arrived_us: i64,
        verdict: &Verdict,
        has_rounds: bool,
    ) {
        let arrived = Timestamp(arrived_us / 1_000);

        // An attempt that has not won records its round in place of a rank.
        let rank_or_round = match verdict {
            Verdict::UnknownCampaign => return,
            Verdict::Won { rank } => *rank,
            _ if has_rounds => {
                partition.state().campaign(id).map_or(0, |campaign| campaign.spec().round_at(arrived))
            }
            _ => 0,
        };

        // The index of the limit that has refused the claim, so that support can tell the customer.
        // `limit_of_others` is a personal limit that other users have used up, and `full_limit` is a shared
        // one.
        let limit_of_others = match verdict {
            Verdict::LimitReached(Shortage { counter: counter @ Counter::Limit(index), .. }) => {
                let state = partition.state();
                let is_filled_by_others = state
                    .campaign(id)
                    .is_some_and(|campaign| campaign.is_filled_by_others(user, *counter, arrived));
                is_filled_by_others.then_some(*index)
            }
            _ => None,
        };
        let full_limit = match verdict {
            Verdict::Full(Shortage { counter: Counter::Limit(index), .. }) => Some(*index),
            _ => None,
        };

        let answer =
            PressAnswer { verdict: verdict.name(), rank: rank_or_round, limit_of_others, full_limit };
        self.recorder.record(id, (user, params.map(|params| &params.choice)), arrived_us, answer);
    }

    /// Returns where the requests of intake topics are recorded.
    pub fn for_intake(&self, flow: Arc<Flow>) -> Attempts {
        let presses = self.clone();
        let recorder = self.recorder.clone();
        Attempts {
            record: Box::new(move |attempt| presses.record_request(&flow, attempt)),
            written: Box::new(move || {
                let recorder = recorder.clone();
                Box::pin(async move { recorder.written(now_us()).await })
            }),
        }
    }

    fn record_request(&self, flow: &Flow, Attempt { campaign, claim, at_us, result }: Attempt<'_>) {
        let verdict = match result {
            Ok(verdict) => verdict,
            Err(Unfit::Invalid(_)) => Verdict::InvalidWish,
            Err(Unfit::Refused(fact) | Unfit::Missing(fact)) => {
                return self.recorder.record_ineligible(campaign, claim.user, fact, at_us);
            }
        };
        let partition = flow.partition(campaign);
        let has_rounds =
            partition.state().listing(campaign).is_some_and(|own| own.spec().allotment.rounds().is_some());
        self.record(partition, (campaign, claim), at_us, &verdict, has_rounds);
    }

    /// Counts of a campaign. `None` if it opened before this process, which does not know the earlier
    /// attempts.
    pub fn counts(&self, campaign: &str, started_at: Timestamp) -> Option<PressCounts> {
        (self.recorder.started_us() <= started_at.0 * 1_000).then(|| self.recorder.counts(campaign))
    }
}

impl App {
    /// Records a claim whose facts do not qualify. Any other problem is no attempt.
    pub(crate) fn record_ineligible(&self, id: &str, user: &str, problem: &Problem) {
        if let (Some(presses), Some(fact)) = (&self.presses, problem.fact()) {
            presses.recorder.record_ineligible(id, user, fact, now_us());
        }
    }
}

/// Why the latest request of a user on the campaign's intake topic has lost. `None` without such a topic.
pub(crate) async fn intake_rejection(app: &App, id: &str, user: &str) -> Option<Rejection> {
    let subscription = Subscription::of(&app.flow, id)?;
    let created_ms = || {
        let partition = app.flow.partition(id);
        let created = partition.state().campaign(id)?.created();
        Some(partition.time_of(created)?.0)
    };
    if let Some(presses) = &app.presses
        && let Some(found) = presses.reader.rejection(id, user, created_ms).await
    {
        return Some(Rejection { verdict: found.verdict.into(), at: Some(Time::from_us(found.at_us)) });
    }
    subscription.has_ended(&app.flow).then(|| Rejection { verdict: Verdict::Closed.name().into(), at: None })
}

/// Waits for a reader of attempts.
pub async fn within<T>(read: impl Future<Output = Result<T, impl Display>>) -> Result<T, Problem> {
    let read = timeout(READ_TIME, read).await;
    read.map_err(|_| Problem::kafka_failed("the attempts could not be read in time; retry the request"))?
        .map_err(Problem::kafka_failed)
}

/// `GET /v1/campaigns/{id}/opening`: the attempts in the first moments of a campaign, and when its last
/// coupon went.
pub async fn opening(State(app): State<Arc<App>>, Path(id): Path<String>) -> Result<Json<Opening>, Problem> {
    let partition = app.flow.partition(&id);
    let opens_at;
    let created;
    let stock;
    let sold_out_at_us;
    {
        let state = partition.state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        opens_at = campaign.spec().opens_at;
        created = campaign.created();
        stock = campaign.spec().total();
        sold_out_at_us = campaign.first_sell_out(dibs_flow::now()).map(|(at, _)| at.0 * 1_000);
    }

    // Without an opening time, a campaign opens when it is created.
    let opens_at = partition.time_of(created).map_or(opens_at, |created| opens_at.max(created));

    let mut shown = Opening {
        opens_at: Time(opens_at),
        recorded_from: None,
        recorded_until: None,
        last_coupon: None,
        each: 1,
        presses: Vec::new(),
        crowd: OpeningCrowd { step_ms: STEP_MS, counts: Vec::new() },
    };
    // The response stays empty if attempts are not recorded, or the campaign has not opened.
    let Some(presses) = &app.presses else { return Ok(Json(shown)) };
    if dibs_flow::now() < opens_at {
        return Ok(Json(shown));
    }

    let opening = within(presses.reader.opening(&id, opens_at.0 * 1_000, sold_out_at_us, stock)).await?;
    shown.recorded_from = opening.recorded_from_us.map(Time::from_us);
    shown.recorded_until = Some(Time::from_us(opening.recorded_until_us));
    if sold_out_at_us.is_some()
        && let Some(last) = opening.last_win
    {
        shown.last_coupon = Some(LastCoupon {
            at: Time::from_us(opening.opened_at_us + last.after_us),
            after_us: last.after_us,
            number: last.number,
        });
    }
    shown.each = opening.each;
    shown.presses = opening
        .presses
        .into_iter()
        .map(|FirstPress { after_us, number, verdict }| OpeningPress { after_us, number, verdict })
        .collect();
    shown.crowd.counts = opening.crowd;
    Ok(Json(shown))
}
