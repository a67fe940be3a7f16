//! A claim from its request to its response.
//!
//! 1. [`ClaimRequest::read`] finds out who claims what. It borrows from the request.
//! 2. [`ClaimRequest::check`] compares that with the campaign, and copies it. The request's buffer is free
//!    then.
//! 3. [`CheckedClaim::submit`] waits for the verdict, and turns it into a response.
//!
//! A rush keeps thousands of these futures alive. So rare values and rare waits are in boxes.

pub mod availability;
mod body;
mod lookup;
mod reply;

use std::borrow::Cow;

use axum::http::HeaderMap;
use dibs_api::Time;
use dibs_decide::{Claim, WinAtLimit};
use dibs_flow::{Arrival, Asked, ClaimForm, ClaimOutcome, CommandError, Partition};
use dibs_model::{CampaignId, ClaimParams, Rank, Shortage, Timestamp, Verdict};
use dibs_presses::now_us;
use dibs_trace::Trace;
use hyper::{StatusCode, Uri};

pub use self::lookup::show;
pub(crate) use self::reply::Reply;
use self::{
    body::{ClaimBody, GivenUser},
    reply::waiting_json,
};
use super::params::{self, ParamsSource};
use crate::{
    App,
    caller::{
        access::{ACT_FOR_USER, Access, Caller},
        customer_rights::backend_only,
    },
    view::WinView,
    wire::{
        extract::{idempotency_key, trace_of},
        problem::{Problem, ProblemType},
        response::add_member,
    },
};

/// The route of a claim.
pub const PATH: &str = "/v1/campaigns/{id}/claims";

/// Who may claim.
pub const ACCESS: Access = Access::User(ACT_FOR_USER);

/// A claim that was read from its request.
pub(crate) struct ClaimRequest<'a> {
    campaign: &'a str,
    user: Cow<'a, str>,
    /// The `Idempotency-Key`; empty without one.
    key: &'a str,
    /// Name of the API key that sent the claim; empty without one.
    actor: &'a str,
    trace: Option<Trace>,
    params: ParamsSource<'a>,
}

impl<'a> ClaimRequest<'a> {
    pub(crate) fn read(
        app: &App,
        campaign: &'a str,
        caller: &'a Caller,
        uri: &Uri,
        headers: &'a HeaderMap,
        body: &'a [u8],
    ) -> Result<ClaimRequest<'a>, Problem> {
        CampaignId::check(campaign).map_err(Problem::invalid)?;
        caller.check_campaign(campaign)?;

        let body = ClaimBody::read(uri, headers, body, caller.proven_user().is_some())?;
        let asked = Asked { choice: body.choice, quantity: body.quantity, facts: body.facts };

        Ok(ClaimRequest {
            campaign,
            user: identify_user(app, campaign, caller, body.user)?,
            key: idempotency_key(headers)?,
            actor: &caller.key,
            trace: trace_of(headers),
            params: ParamsSource { caller, headers, asked },
        })
    }

    /// Checks the claim against its campaign, and copies it out of the request.
    ///
    /// Some faults must not reject the retry of a claim that has won. They become the claim's [`Obstacle`],
    /// and [`CheckedClaim::submit`] rejects it only if it is no retry.
    pub(crate) async fn check(self, app: &App, arrival: &mut Arrival) -> Result<CheckedClaim, Problem> {
        let id = self.campaign;
        let is_of_customer = self.params.caller.proven_user().is_some();
        let form = arrival.through(app.flow.partition(id).claim_form(id)).await?;

        if !matches!(form, ClaimForm::Unknown) && app.is_kept_out(self.params.caller, id) {
            // Another node may have just opened it.
            arrival.through(Box::pin(app.flow.partition(id).catch_up())).await?;
            if app.is_kept_out(self.params.caller, id) {
                return Err(backend_only(id));
            }
        }

        let mut obstacle = None;
        let mut has_rounds = false;
        let params = match form {
            ClaimForm::Unknown => return Err(explain_unknown(app, id, self.actor)),
            ClaimForm::UserOnly => self.params.refuse_any()?,
            ClaimForm::Of(allotment) => match self.params.read(app, id, &allotment) {
                Ok(params) => {
                    has_rounds = allotment.rounds().is_some();
                    params
                }
                // The user's facts do not qualify. An earlier win may have changed them, for example if it
                // has cost points. With an idempotency key, this may be the retry of that win.
                Err(problem) if problem.is(ProblemType::NotEligible) && !self.key.is_empty() => {
                    obstacle = Some(Obstacle::Ineligible(problem));
                    None
                }
                Err(problem) => {
                    app.record_ineligible(id, &self.user, &problem);
                    return Err(problem);
                }
            },
        };

        // The shop's table may be unable to hold this user id.
        if obstacle.is_none()
            && let Err(problem) = app.check_user_fits(id, &self.user)
        {
            obstacle = Some(Obstacle::UserMisfit(problem));
        }

        Ok(CheckedClaim {
            // The four strings share one allocation. `lengths` tells where they end.
            texts: [id, &self.user, self.key, self.actor].concat(),
            lengths: [id.len(), self.user.len(), self.key.len()],
            params,
            has_rounds,
            is_of_customer,
            obstacle: obstacle.map(Box::new),
            trace: self.trace.map(Box::new),
        })
    }
}

/// The id under which a claim counts. A user that a header or a JWT proves overrides that of the body.
fn identify_user<'a>(
    app: &App,
    campaign: &str,
    caller: &'a Caller,
    given: Option<GivenUser<'a>>,
) -> Result<Cow<'a, str>, Problem> {
    if let Some(user) = caller.proven_user() {
        return Ok(app.proven_user(campaign, user)?.into());
    }

    let Some(GivenUser(user)) = given else {
        return Err(
            Problem::invalid(r#"the body needs the field `user`, as in {"user":"kim"}"#).field("user")
        );
    };
    match app.named_user(campaign, &user)? {
        Cow::Owned(respelled) => Ok(respelled.into()),
        Cow::Borrowed(_) => Ok(user),
    }
}

/// Only a caller with an API key learns that a draft exists.
fn explain_unknown(app: &App, id: &str, actor: &str) -> Problem {
    let problem = Problem::unknown_campaign(id);
    if !actor.is_empty() && app.is_draft(id) {
        return problem.detail(format!("{id} is a draft. Nobody can claim until you publish it"));
    }
    problem
}

/// What a claim keeps while it waits for its verdict.
pub(crate) struct CheckedClaim {
    /// Campaign, user, idempotency key and actor, in one allocation.
    texts: String,
    /// The lengths of the first three strings.
    lengths: [usize; 3],
    params: Option<Box<ClaimParams>>,
    has_rounds: bool,
    /// Whether a token, a link or a header has identified its user.
    is_of_customer: bool,
    obstacle: Option<Box<Obstacle>>,
    trace: Option<Box<Trace>>,
}

/// Why a claim must not win. It is rejected with this problem, unless it is a retry of an earlier claim.
enum Obstacle {
    /// Its facts do not qualify.
    Ineligible(Problem),
    /// The shop's table cannot hold its user id.
    UserMisfit(Problem),
}

impl CheckedClaim {
    /// Returns the campaign, the claim and the actor.
    fn parts(&self) -> (&str, Claim<'_>, &str) {
        let (id, rest) = self.texts.split_at(self.lengths[0]);
        let (user, rest) = rest.split_at(self.lengths[1]);
        let (key, actor) = rest.split_at(self.lengths[2]);
        (id, Claim { user, key, params: self.params.as_deref() }, actor)
    }

    /// Tells the health of the login how the claim has ended. `problem` is that of its response.
    pub(crate) fn record_outcome(&self, app: &App, problem: Option<&Problem>) {
        if self.is_of_customer {
            let (id, claim, _) = self.parts();
            app.record_customer_claim(id, claim.user, problem);
        }
    }

    /// Waits for the verdict, records the attempt, and returns the response.
    pub(crate) async fn submit(&mut self, app: &App, arrival: Arrival) -> Result<Reply, Problem> {
        let obstacle = self.obstacle.take();
        let (id, claim, actor) = self.parts();
        let partition = app.flow.partition(id);

        if let Some(obstacle) = obstacle {
            // A claim with an obstacle cannot win, so it gives up its place in the order of arrival. It
            // succeeds only as the retry of an earlier claim.
            drop(arrival);
            let verdict = Box::pin(find_verdict_of_retry(partition, id, claim, obstacle)).await;
            let verdict = verdict.inspect_err(|problem| app.record_ineligible(id, claim.user, problem))?;
            return reply_without_win(app, id, claim, verdict, None);
        }

        let arrived_us = app.presses.is_some().then(|| now_us() - arrival.at.elapsed().as_micros() as i64);
        let outcome = match self.trace.as_deref().cloned() {
            None => partition.claim_in_turn(arrival, id, claim, actor).await?,
            // A traced claim is boxed, because the span's future is as large as two more copies of the
            // claim's.
            trace => {
                let claiming = partition.claim_in_turn(arrival, id, claim, actor);
                Box::pin(dibs_trace::serve(trace, "claim", claiming, span_attributes)).await?
            }
        };

        let (verdict, reply) = match outcome.verdict() {
            Verdict::LimitReached(shortage) => {
                let (shown, reply) = reply_at_limit(app, id, claim, shortage, outcome.decided_at());
                (shown, Ok(reply))
            }
            verdict => (verdict, reply_to(app, partition, id, claim, outcome)),
        };

        if let (Some(presses), Some(arrived_us)) = (&app.presses, arrived_us) {
            presses.record(partition, (id, claim), arrived_us, &verdict, self.has_rounds);
        }
        reply
    }
}

/// The verdict of a claim with an obstacle, if it repeats an earlier claim. Otherwise the obstacle's problem.
async fn find_verdict_of_retry(
    partition: &Partition,
    id: &str,
    claim: Claim<'_>,
    obstacle: Box<Obstacle>,
) -> Result<Verdict, Problem> {
    // Another node may have answered the first attempt.
    partition.catch_up().await?;

    match *obstacle {
        Obstacle::Ineligible(problem) => {
            let state = partition.state();
            let win = state.campaign(id).and_then(|campaign| campaign.win_with_key(claim.user, claim.key));
            win.map(|win| Verdict::AlreadyWon { rank: win.rank }).ok_or(problem)
        }
        Obstacle::UserMisfit(problem) => partition.verdict_of_retry(id, claim).ok_or(problem),
    }
}

fn span_attributes(outcome: &Result<ClaimOutcome, CommandError>) -> Vec<(&'static str, Cow<'static, str>)> {
    match outcome {
        Ok(outcome) => vec![("dibs.verdict", outcome.verdict().name().into())],
        Err(error) => vec![(dibs_trace::ERROR_TYPE, error.to_string().into())],
    }
}

fn reply_to(
    app: &App,
    partition: &Partition,
    id: &str,
    claim: Claim<'_>,
    outcome: ClaimOutcome,
) -> Result<Reply, Problem> {
    let answer = match outcome {
        ClaimOutcome::Refused(verdict) => return reply_without_win(app, id, claim, verdict, None),
        ClaimOutcome::Answered(answer) => answer,
    };
    let Verdict::Won { rank } = answer.verdict else {
        return reply_without_win(app, id, claim, answer.verdict, Some(answer.timestamp));
    };

    // A retry or a look-up will want the same receipt, and then needs no new signature.
    let (group, index) = answer.receipt.expect("a win has a receipt");
    app.flow.receipt_signer().remember(partition.number, answer.offset, &group, index);

    let body = WinView::json_of_new(&app.flow, partition, (id, rank), (&group, index));
    Ok(Reply::Json(StatusCode::CREATED, body))
}

/// The response to a claim that a personal limit has refused, and the verdict that it shows.
///
/// A user who has just what the claim asks for gets that win, as a claim without an idempotency key does. The
/// verdict in the log stays.
fn reply_at_limit(
    app: &App,
    id: &str,
    claim: Claim<'_>,
    shortage: Shortage,
    decided_at: Option<Timestamp>,
) -> (Verdict, Reply) {
    let refusal = Verdict::LimitReached(shortage);
    let partition = app.flow.partition(id);

    let state = partition.state();
    let campaign = state.campaign(id).expect("a campaign with such a verdict exists");
    let now = decided_at.unwrap_or_else(|| dibs_flow::now().max(state.now()));
    let other_win = match campaign.win_at_limit(claim, now) {
        Some(WinAtLimit::Same(win)) => {
            let rank = win.rank;
            drop(state);
            let json = earlier_win_json(app, id, rank, claim.key);
            return (Verdict::AlreadyWon { rank }, Reply::Json(StatusCode::OK, json));
        }
        Some(WinAtLimit::Other(win)) => Some(WinView::new(campaign, win)),
        None => None,
    };
    let mut body = params::shortage_body(campaign, refusal, shortage);
    drop(state);

    if let Some(win) = other_win {
        // The win goes before the closing brace.
        body.pop();
        body.extend_from_slice(br#","win":"#);
        body.extend(win.to_json(&app.flow, partition, None));
        body.push(b'}');
    }
    (refusal, Reply::Shortage(body))
}

/// The response to a claim that did not win now. `decided_at` is the time of its record, unless the gate has
/// refused it.
fn reply_without_win(
    app: &App,
    id: &str,
    claim: Claim<'_>,
    verdict: Verdict,
    decided_at: Option<Timestamp>,
) -> Result<Reply, Problem> {
    match verdict {
        Verdict::SoldOut => Ok(Reply::SoldOut),
        Verdict::Full(shortage) => {
            let state = app.flow.partition(id).state();
            let campaign = state.campaign(id).expect("a campaign with such a verdict exists");
            Ok(Reply::Shortage(params::shortage_body(campaign, verdict, shortage)))
        }
        Verdict::AlreadyWon { rank } => {
            Ok(Reply::Json(StatusCode::OK, earlier_win_json(app, id, rank, claim.key)))
        }
        Verdict::Waitlisted { position } => {
            Ok(Reply::Json(StatusCode::ACCEPTED, waiting_json(app, id, claim.user, position)))
        }
        Verdict::NotOpen => Err(explain_not_open(app, id, claim, decided_at)),
        Verdict::KeyReused => {
            Err(Problem::key_reused("the claim with this key had another choice or quantity"))
        }
        Verdict::UnknownCampaign => Err(Problem::unknown_campaign(id)),
        other => Err(Problem::verdict(other)),
    }
}

/// The body for a win that the user already has. It says so if the claim is a retry of the one that has won.
fn earlier_win_json(app: &App, id: &str, rank: Rank, key: &str) -> Vec<u8> {
    let partition = app.flow.partition(id);

    let state = partition.state();
    let campaign = state.campaign(id).expect("a decided campaign exists");
    let win = campaign.win_by_rank(rank).expect("a decided win exists");
    let is_replay = !key.is_empty() && win.key == key;
    let view = WinView::new(campaign, win);
    // The JSON asks for the issuer's progress, and the decider must not wait for that.
    drop(state);

    let mut json = view.to_json(&app.flow, partition, Some(Verdict::AlreadyWon { rank }));
    if is_replay {
        add_member(&mut json, "replayed", &true.into());
    }
    json
}

/// Tells a customer who came too early when to come back.
fn explain_not_open(app: &App, id: &str, claim: Claim<'_>, decided_at: Option<Timestamp>) -> Problem {
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id).expect("a campaign with such a verdict exists");

    // The opening may have come since the verdict. The present time would then name the one after it.
    let now = decided_at.unwrap_or_else(|| dibs_flow::now().max(state.now()));
    let opening = campaign.opening_for(claim, now);

    Problem::verdict(Verdict::NotOpen).with(|fields| {
        fields.opens_at = Some(Time(opening.at));
        fields.reopens_at = campaign.reopens_after(now).map(Time);
        fields.next_round = (opening.round > 0).then_some(opening.round);
    })
}
