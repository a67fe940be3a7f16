//! Tells a shop's backend what a user can claim now, and what they have. It only reads the state.

use std::sync::Arc;

use axum::{extract::State, response::Response};
use dibs_api::{
    Time,
    availability::{Availability, ClaimRefusal, LISTED_WINS},
};
use dibs_decide::Admission;
use dibs_flow::{Asked, Unfit, now};
use dibs_model::{Allotment, ClaimParams, Verdict, allotment::ParamsError};
use hyper::StatusCode;

use super::{body::ClaimBody, explain_unknown, identify_user};
use crate::{
    App,
    caller::access::Caller,
    view::WinView,
    wire::{
        extract::{Body, Path, parse},
        problem::Problem,
        response::{json_response, to_json},
    },
};

/// `POST /v1/campaigns/{id}/availability`. It takes the body of a claim, because facts do not belong in a
/// URL.
pub async fn show(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Body(body): Body,
) -> Result<Response, Problem> {
    let ClaimBody { user, choice, quantity, facts } = parse(&body)?;
    let user = identify_user(&app, &id, &caller, user)?;
    let asked = Asked { choice, quantity, facts };
    let partition = app.flow.partition(&id);

    let state = partition.state();
    let Some(campaign) = state.campaign(&id).filter(|campaign| !campaign.spec().draft) else {
        drop(state);
        return Err(explain_unknown(&app, &id, &caller.key));
    };

    let now = now().max(state.now());
    let (params, is_eligible) = read_params(&app, &id, &campaign.spec().allotment, &asked)?;
    let found = campaign.availability(&user, &params, now).map_err(invalid)?;
    let wins = campaign.counting_wins(&user, now).take(LISTED_WINS);
    let wins = Vec::from_iter(wins.map(|win| WinView::for_caller(&caller, campaign, win)));
    // The receipts are signed next, and the decider must not wait for that.
    drop(state);

    let refusal = if is_eligible { refusal_of(found.admission) } else { Some(ClaimRefusal::NotEligible) };
    let shown = Availability {
        can_claim: refusal.is_none(),
        would_wait: refusal.is_none() && found.admission == Admission::Waitlist,
        refusal,
        remaining: found.remaining,
        next_opens_at: found.next_opening.map(Time),
        wins: wins.iter().map(|win| win.to_type(&app.flow, partition)).collect(),
    };
    Ok(json_response(StatusCode::OK, to_json(&shown)))
}

/// Returns what the request asks for, and whether its facts qualify. If they do not, the page still needs the
/// numbers, so the parameters lack the facts.
fn read_params(
    app: &App,
    id: &str,
    allotment: &Allotment,
    asked: &Asked<'_>,
) -> Result<(ClaimParams, bool), Problem> {
    match app.flow.unchecked_params(id, allotment, asked) {
        Ok(params) => Ok((params, true)),
        Err(Unfit::Invalid(error)) => Err(invalid(error)),
        Err(Unfit::Refused(_) | Unfit::Missing(_)) => {
            Ok((asked.without_facts(allotment).map_err(invalid)?, false))
        }
    }
}

fn invalid(error: ParamsError) -> Problem {
    Problem::invalid(&error).field(error.field)
}

fn refusal_of(admission: Admission) -> Option<ClaimRefusal> {
    let Admission::Refuse(verdict) = admission else { return None };
    Some(match verdict {
        Verdict::NotOpen => ClaimRefusal::NotOpen,
        Verdict::Paused => ClaimRefusal::Paused,
        Verdict::SoldOut | Verdict::Full(_) => ClaimRefusal::SoldOut,
        // Without rounds, choices and `limits`, a claim at `per_user_limit` gets the earlier win.
        Verdict::LimitReached(_) | Verdict::AlreadyWon { .. } => ClaimRefusal::LimitReached,
        Verdict::DrawPending => ClaimRefusal::DrawPending,
        Verdict::Waitlisted { .. } => ClaimRefusal::Waitlisted,
        _ => ClaimRefusal::Closed,
    })
}
