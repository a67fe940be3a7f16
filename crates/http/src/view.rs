//! Campaigns, wins and times as the API shows them.

pub(crate) mod draw;
pub(crate) mod saga;
mod time;
mod win;

use dibs_decide::{Campaign, Record, State};
use dibs_flow::now;
use dibs_model::{
    CampaignSpec, Command, Setting, Timestamp,
    campaign::{self, Audience, Kind},
};
use serde_json::{Value, json};
pub(crate) use time::{parse_time, time, zone};
pub(crate) use win::{WinView, cancellation};

use crate::{App, wire::problem::Problem};

/// A campaign as JSON, as everybody may see it.
pub(crate) fn shown(app: &App, id: &str) -> Result<Value, Problem> {
    campaign(app, id, Audience::Public, None)
}

/// A campaign as JSON for staff, with its note.
pub(crate) fn with_note(app: &App, id: &str) -> Result<Value, Problem> {
    campaign(app, id, Audience::Staff, None)
}

/// `draw_of` selects the draw of another round than the current one.
pub(crate) fn campaign(
    app: &App,
    id: &str,
    audience: Audience,
    draw_of: Option<u32>,
) -> Result<Value, Problem> {
    let partition = app.flow.partition(id);
    let issuing = (partition.issuance.issued(id), partition.issuance.is_stalled());
    let mut shown = {
        let state = partition.state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        described(campaign, partition.number, issuing, now().max(state.now()), audience, draw_of)
    };
    if shown["draw"]["state"] == "drawn"
        && let Some(verification) = app.verifications.verify(partition, id, draw_of)
    {
        shown["draw"]["verification"] = verification.name().into();
    }
    Ok(shown)
}

/// A campaign as staff would see it if it were created now.
pub(crate) fn planned(app: &App, id: &str, spec: &CampaignSpec) -> Value {
    let (partition, mut state) = (app.flow.partition(id), State::new(0));
    let create = Command::Create(Box::new(spec.clone())).to_json();
    state.apply_record(
        Record::new(partition.high_watermark(), now(), id.as_bytes(), &create),
        &mut Vec::new(),
    );
    described(state.at(0), partition.number, (0, false), now(), Audience::Staff, None)
}

fn described(
    c: &Campaign,
    partition: u32,
    (issued, stalled): (u64, bool),
    now: Timestamp,
    audience: Audience,
    draw_of: Option<u32>,
) -> Value {
    let mut shown = json!({
        "id": c.id().as_str(),
        "state": c.display_phase_at(now).name(),
        "stock": c.stock(),
        "won": c.live(),
        "held": c.reserved(),
        "remaining": c.free(),
        "issued": issued,
        "issuing": if stalled { "stalled" } else { "running" },
        "waitlisted": c.waiting(),
        "partition": partition,
        "created_offset": c.created(),
    });
    if audience == Audience::Staff && c.awaits_settlement() && !c.is_closed() {
        shown["may_be_missing"] = c.uncertain_units().into();
    }
    if c.withheld() > 0 {
        shown["withheld"] = c.withheld().into();
    }
    if let number @ 1.. = c.spec().round_to_claim(now) {
        shown["round"] = round(c.spec(), number);
        shown["round"]["remaining"] = c.available(number).into();
        if c.is_closed()
            && let Some(round) = shown["round"].as_object_mut()
        {
            round.remove("next_opens_at");
        }
    }
    if c.spec().max_redemptions > 0 {
        shown["redeemed"] = c.redeemed().into();
    }
    if let Some(draw) = draw::shown(c, draw_of.unwrap_or(c.draw_number())) {
        shown["draw"] = draw;
    }
    for (setting, value) in c.spec().stated_values() {
        // `stock` has the restocks too, and `draw` has its seconds.
        let is_shown_above = matches!(setting, Setting::Stock | Setting::DrawSeconds);
        if !is_shown_above && setting.info().audience <= audience {
            shown[setting.name()] = setting_value(setting, value);
        }
    }
    shown
}

/// A round and its times.
pub(crate) fn round(spec: &CampaignSpec, number: u32) -> Value {
    let mut shown = json!({ "number": number, "opens_at": time(spec.round_start(number)) });
    let times = [
        ("closes_at", spec.round_end(number).min(spec.closes_at)),
        ("next_opens_at", spec.round_start(number + 1)),
    ];
    for (name, at) in times.into_iter().filter(|(_, at)| *at != Timestamp::NEVER) {
        shown[name] = time(at).into();
    }
    shown
}

/// The value of a setting as JSON.
pub(crate) fn setting_value(setting: Setting, value: campaign::Value) -> Value {
    match value {
        campaign::Value::Time(Timestamp::NEVER) => Value::Null,
        campaign::Value::Text(text) if text.is_empty() => Value::Null,
        campaign::Value::Flag(flag) => flag.into(),
        campaign::Value::Number(number) => number.into(),
        campaign::Value::Time(at) => time(at).into(),
        campaign::Value::Text(text) if setting.info().kind == Kind::Labels => text.split(',').collect(),
        campaign::Value::Text(text) if matches!(setting.info().kind, Kind::Object | Kind::Json) => {
            let mut json: Value = serde_json::from_str(&text).unwrap_or_default();
            let times =
                json.get_mut("at").filter(|_| setting == Setting::Rounds).and_then(Value::as_array_mut);
            times.into_iter().flatten().for_each(|at| *at = time(Timestamp(at.as_i64().unwrap_or(0))).into());
            json
        }
        campaign::Value::Text(text) => text.into(),
    }
}

/// When the latest win was claimed.
pub(crate) fn last_win_at(campaign: &Campaign) -> Option<Timestamp> {
    campaign.win_by_rank(campaign.ranks()).map(|win| win.timestamp)
}
