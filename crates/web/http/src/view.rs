//! Campaigns and wins as the API shows them.

pub mod calendar;
pub mod draw;
pub mod expired_rows;
mod win;

use dibs_api::{
    Time,
    brakes::{PartState, Recalled, StoppedPart},
    campaigns::{self as api, CampaignState, DrawState, Issuing, NextOpening, Round},
    claims::values_of,
    settings::ShownSettings,
};
use dibs_calendar::daily_schedule;
use dibs_decide::{Campaign, Mutability, Phase, Record, State, Stop};
use dibs_definition::{Stored, definition_of, json_of};
use dibs_flow::now;
use dibs_model::{CampaignSpec, Command, Opening, Rank, Setting, Timestamp, Verdict, campaign::Audience};
pub use win::{WinView, cancellation, status_of, valid_until, win_state};

use crate::{
    App,
    caller::access::Caller,
    wire::problem::{Problem, ProblemType},
};

/// The settings that a lean campaign lacks.
const LARGE_SETTINGS: [Setting; 5] =
    [Setting::Choices, Setting::ChoiceTimes, Setting::Limits, Setting::Rounds, Setting::Require];

/// What of a campaign is shown.
#[derive(Clone, Copy)]
pub struct Detail {
    /// Who reads it.
    pub audience: Audience,
    /// Selects the draw of another round than the current one.
    pub draw_of: Option<u32>,
    /// Whether it lacks what grows with the definition.
    pub is_lean: bool,
}

impl Detail {
    /// All that everybody may see.
    pub const PUBLIC: Detail = Detail { audience: Audience::Public, draw_of: None, is_lean: false };
    /// All that staff may see.
    pub const STAFF: Detail = Detail { audience: Audience::Staff, ..Detail::PUBLIC };
}

/// A campaign as everybody may see it.
pub fn shown(app: &App, id: &str) -> Result<api::Campaign, Problem> {
    campaign(app, id, Detail::PUBLIC)
}

/// A campaign for staff, with its note.
pub fn with_note(app: &App, id: &str) -> Result<api::Campaign, Problem> {
    campaign(app, id, Detail::STAFF)
}

/// A campaign as it is now.
pub fn campaign(app: &App, id: &str, detail: Detail) -> Result<api::Campaign, Problem> {
    let partition = app.flow.partition(id);
    let issuing = (partition.issuance.issued(id), partition.issuance.is_stalled());
    let mut shown = {
        let state = partition.state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        let grants_paused =
            detail.audience == Audience::Staff && campaign.may_reuse_lost_rank(state.timeline());
        let mut shown = described(campaign, partition.number, issuing, now().max(state.now()), detail);
        shown.settings.set(Setting::CustomersClaim, app.customers_claim(campaign.spec()).into());
        api::Campaign { grants_paused: grants_paused.then_some(true), ..shown }
    };
    if let Some(draw) = shown.draw.as_mut().filter(|draw| draw.state == DrawState::Drawn) {
        draw.verification = app.verifications.verify(partition, id, detail.draw_of);
    }
    Ok(shown)
}

/// A campaign as staff would see it if it were created now.
pub fn planned(app: &App, id: &str, spec: &CampaignSpec) -> api::Campaign {
    described(
        planned_state(app, id, spec).at(0),
        app.flow.partition(id).number,
        (0, false),
        now(),
        Detail::STAFF,
    )
}

/// A state whose only campaign is a new one with this definition.
pub fn planned_state(app: &App, id: &str, spec: &CampaignSpec) -> State {
    let partition = app.flow.partition(id);
    let mut state = State::new(0);
    if partition.state().awaits_count() {
        let restore = Command::Restore { since: now(), awaits_count: true }.to_json();
        state.apply_record(Record::new(0, now(), b"", &restore), &mut Vec::new());
    }
    let create = Command::Create(Box::new(spec.clone())).to_json();
    state.apply_record(
        Record::new(partition.high_watermark(), now(), id.as_bytes(), &create),
        &mut Vec::new(),
    );
    state
}

/// Builds the API's view of a campaign from its state. `issued` is the number of its coupons in the ledger,
/// and `is_stalled` says that the issuer makes no progress.
fn described(
    campaign: &Campaign,
    partition: u32,
    (issued, is_stalled): (u64, bool),
    now: Timestamp,
    Detail { audience, draw_of, is_lean }: Detail,
) -> api::Campaign {
    let spec = campaign.spec();
    let is_for_staff = audience == Audience::Staff;
    let phase = campaign.display_phase_at(now);
    let mut settings = shown_settings(spec, audience, is_lean);
    settings.set(Setting::OpensAt, Time(opening(campaign)).to_string().into());
    let shows_missing = is_for_staff && campaign.awaits_settlement() && !campaign.is_closed();
    let shows_schedule = is_for_staff && !is_lean && settings.get(Setting::Rounds)["daily"].is_null();

    api::Campaign {
        id: campaign.id().to_string(),
        state: campaign_state(phase),
        stock: campaign.stock(),
        stock_is_sum: spec.stock.is_none().then_some(true),
        won: campaign.live(),
        held: campaign.reserved(),
        queued: campaign.is_paced().then(|| campaign.queued()),
        admitted: campaign.is_paced().then(|| campaign.admitted()),
        remaining: campaign.free(),
        counts: None,
        adjusted: None,
        issued,
        issuing: if is_stalled { Issuing::Stalled } else { Issuing::Running },
        waitlisted: campaign.waiting(),
        may_be_missing: shows_missing.then(|| campaign.uncertain_units()),
        grants_paused: None,
        withheld: Some(campaign.withheld()).filter(|units| *units > 0),
        redeemed: (spec.max_redemptions > 0).then(|| campaign.redeemed()),
        round: current_round(campaign, now),
        round_count: spec.allotment.rounds().map(|_| spec.round_at(Timestamp::NEVER)),
        daily_schedule: if shows_schedule { daily_schedule(spec) } else { None },
        calendar: (is_for_staff && !is_lean).then(|| calendar::of(spec)),
        ends_at: Time::if_ever(spec.ends_at()),
        next_opening: campaign
            .awaited_opening(now)
            .map(|Opening { round, at }| NextOpening { at: Time(at), round: (round > 0).then_some(round) }),
        reopens_at: if campaign.is_paused() { None } else { campaign.reopens_after(now).map(Time) },
        all_taken: campaign.is_all_taken(now).then_some(true),
        only_parts_paused: (phase == Phase::Paused && !campaign.is_paused()).then_some(true),
        redemptions_stopped: campaign.are_redemptions_stopped().then_some(true),
        recall: campaign.recall_reason().map(|reason| Recalled {
            reason: reason.into(),
            pending: campaign.wins_to_recall(),
            not_found: None,
        }),
        stopped_parts: if is_lean { None } else { stopped_parts(campaign) },
        can_change: (is_for_staff && !is_lean).then(|| {
            Setting::ALL
                .iter()
                .map(|setting| (setting.name().into(), mutability(campaign.mutability(*setting, now))))
                .collect()
        }),
        draw: draw::shown(campaign, draw_of.unwrap_or(campaign.draw_number())),
        intake: None,
        partition,
        created_offset: campaign.created(),
        definition: (is_for_staff && !is_lean)
            .then(|| definition_of(&Stored::new(campaign, now)).into_settings().collect()),
        definition_in_dates: None,
        settings,
    }
}

/// The first opening. The rules store "at once" as the time 0, which only a draft shows.
pub(crate) fn opening(campaign: &Campaign) -> Timestamp {
    let spec = campaign.spec();
    if spec.draft || spec.opens_at > Timestamp(0) {
        return spec.opens_at;
    }

    // The oldest change is the creation, until the history drops it.
    let oldest_change = campaign.changes().next().map(|change| change.at);
    let first_win = campaign.nth_win(1).map(|win| win.timestamp);
    oldest_change.into_iter().chain(first_win).min().unwrap_or(spec.opens_at)
}

/// The stated settings of a campaign that this audience may see.
fn shown_settings(spec: &CampaignSpec, audience: Audience, is_lean: bool) -> ShownSettings {
    spec.stated_values()
        .into_iter()
        .filter(|(setting, _)| ShownSettings::has(*setting) && setting.info().audience <= audience)
        .filter(|(setting, _)| !(is_lean && LARGE_SETTINGS.contains(setting)))
        .map(|(setting, value)| (setting, json_of(setting, value)))
        .collect()
}

/// The open round, or else the next one, with its remaining units.
fn current_round(campaign: &Campaign, now: Timestamp) -> Option<Round> {
    let mut shown = round(campaign, campaign.round_to_show(now))?;
    shown.remaining = Some(campaign.offered(now, shown.number, 0, 0).unpaused);
    if campaign.is_closed() {
        shown.next_opens_at = None;
    }
    Some(shown)
}

/// The parts that staff have paused or closed. `None` if there are none.
fn stopped_parts(campaign: &Campaign) -> Option<Vec<StoppedPart>> {
    let parts = Vec::from_iter(campaign.stopped_parts().map(|(part, stop)| StoppedPart {
        per: values_of(&campaign.spec().allotment.keys_of_part(part)).unwrap_or_default(),
        state: if stop == Stop::Closed { PartState::Closed } else { PartState::Paused },
    }));
    (!parts.is_empty()).then_some(parts)
}

fn mutability(mutability: Mutability) -> api::Mutability {
    match mutability {
        Mutability::Freely => api::Mutability::Freely,
        Mutability::OnlyMore => api::Mutability::OnlyMore,
        Mutability::FromNextRound => api::Mutability::FromNextRound,
        Mutability::NotNow(_) => api::Mutability::NotNow,
        Mutability::Never => api::Mutability::Never,
    }
}

/// A phase as the API calls it.
pub fn campaign_state(phase: Phase) -> CampaignState {
    match phase {
        Phase::Draft => CampaignState::Draft,
        Phase::Scheduled => CampaignState::Scheduled,
        Phase::Open => CampaignState::Open,
        Phase::Paused => CampaignState::Paused,
        Phase::SoldOut => CampaignState::SoldOut,
        Phase::Closed => CampaignState::Closed,
    }
}

/// A round and its times. `None` for the number 0 of a campaign without rounds.
pub(crate) fn round(campaign: &Campaign, number: u32) -> Option<Round> {
    let spec = campaign.spec();
    (number > 0).then(|| Round {
        number,
        opens_at: Time(spec.round_start(number)),
        closes_at: Time::if_ever(spec.round_end(number).min(spec.closes_at)),
        next_opens_at: campaign.opening_after_round(number).and_then(Time::if_ever),
        remaining: None,
    })
}

/// The rejection of a win that is recalled.
pub fn recalled(app: &App, id: &str) -> Problem {
    let reason = app
        .flow
        .partition(id)
        .state()
        .campaign(id)
        .and_then(|campaign| campaign.recall_reason().map(String::from));
    Problem::verdict(Verdict::Recalled).with(|members| members.recall_reason = reason)
}

/// The rejection of a payment that an erasure keeps Dibs from recognising.
pub fn winner_erased() -> Problem {
    Problem::new(ProblemType::WinnerErased).detail(
        "the coupon stays valid, so do not refund this payment yourself. If the customer wants a refund, let staff cancel the \
         coupon, and its event makes the refund due",
    )
}

/// Rejects the cancellation of a replaced coupon while its successor is live. A refund must not leave that
/// one usable.
pub fn check_not_replaced(app: &App, caller: &Caller, id: &str, rank: Rank) -> Result<(), Problem> {
    let Some((current, user)) = app.flow.partition(id).live_successor(id, rank) else { return Ok(()) };
    Err(Problem::new(ProblemType::Replaced)
        .detail(format!("nothing was changed. The current coupon has rank {current}"))
        .with(|members| {
            members.current_rank = Some(dibs_api::claims::Rank(current));
            members.current_user = caller.is_shop().then_some(user);
        }))
}

/// When the latest win was claimed.
pub fn last_win_at(campaign: &Campaign) -> Option<Time> {
    campaign.win_by_rank(campaign.ranks()).map(|win| Time(win.timestamp))
}
