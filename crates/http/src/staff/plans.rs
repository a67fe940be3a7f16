//! The plan of a campaign: create, change and publish it, or make it equal to a definition.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::HeaderMap,
    response::{IntoResponse, Response},
};
use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, Command, Setting, SpecChange, Timestamp, Verdict,
    campaign::{self, SettingValues},
};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    codes,
    definition::{Change, Create, check_change, closed, conflict, too_late, with_defaults, with_publication},
};
use crate::{
    App,
    caller::access::Caller,
    view::{setting_value, with_note},
    wire::{
        extract::{Body, Path, Query, parse, request_key},
        problem::Problem,
    },
};

/// `POST /v1/campaigns`
pub(crate) async fn create(
    caller: Caller,
    State(app): State<Arc<App>>,
    Body(body): Body,
) -> Result<Response, Problem> {
    let request: Create = parse(&body)?;
    let existing = spec_of(&app, &request.id);
    let (id, spec) = request.spec(existing.as_ref())?;
    check_codes(&app, &id, &spec)?;
    if existing.is_none() {
        check_data(&app, &spec)?;
    }
    send_create(&app, &caller, &id, spec).await?;
    let status = if existing.is_some() { StatusCode::OK } else { StatusCode::CREATED };
    Ok((status, Json(with_note(&app, id.as_str())?)).into_response())
}

fn spec_of(app: &App, id: &str) -> Option<CampaignSpec> {
    app.flow.partition(id).state().campaign(id).map(|campaign| campaign.spec().clone())
}

/// A draft can get its codes later. So no codes are imported for a campaign that is then refused.
fn check_codes(app: &App, id: &CampaignId, spec: &CampaignSpec) -> Result<(), Problem> {
    if spec.codes == CodeSource::Imported && !spec.draft {
        codes::check_stock(app, id, spec.stock)
    } else {
        Ok(())
    }
}

/// After the opening, a wrong value could no longer be corrected.
fn check_data(app: &App, spec: &CampaignSpec) -> Result<(), Problem> {
    match app.host.as_ref().and_then(|host| (host.misfit)(&spec.data)) {
        Some(why) => {
            Err(Problem::invalid(format!("data does not fit the coupon table {why}")).with("field", "data"))
        }
        None => Ok(()),
    }
}

async fn send_create(app: &App, caller: &Caller, id: &CampaignId, spec: CampaignSpec) -> Result<(), Problem> {
    let create = Command::Create(Box::new(spec.clone()));
    match app.flow.partition(id.as_str()).command(id.as_str(), &create, &caller.key).await?.verdict {
        Verdict::Created if spec.codes == CodeSource::Imported => {
            Ok(app.flow.announce_codes(id, &caller.key).await?)
        }
        Verdict::Created => Ok(()),
        Verdict::Conflict if let Some(existing) = spec_of(app, id.as_str()) => {
            Err(conflict(&spec, &existing))
        }
        other => Err(Problem::verdict(other)),
    }
}

/// `POST /v1/campaigns/{id}/change`
pub(crate) async fn change(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let change = parse::<Change>(&body)?.spec()?;
    let key = request_key(&headers)?;
    let spec = spec_of(&app, &id).ok_or_else(|| Problem::unknown_campaign(&id))?;
    CheckedChange::new(&app, &id, with_defaults(change, &spec)?, spec)?.send(&app, &caller, key).await?;
    with_note(&app, &id).map(Json)
}

/// `POST /v1/campaigns/{id}/publish`
pub(crate) async fn publish(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let spec = spec_of(&app, &id).ok_or_else(|| Problem::unknown_campaign(&id))?;
    if spec.draft {
        let change = SpecChange::new([(Setting::Draft, campaign::Value::Flag(false))]);
        let sent = CheckedChange::new(&app, &id, change, spec)?.send(&app, &caller, "").await;
        // A colleague may have been faster.
        if app.is_draft(&id) {
            sent?;
        }
    }
    with_note(&app, &id).map(Json)
}

/// A change that gives a valid definition. The log can still refuse it.
struct CheckedChange {
    id: CampaignId,
    change: SpecChange,
    before: CampaignSpec,
}

impl CheckedChange {
    fn new(app: &App, id: &str, change: SpecChange, before: CampaignSpec) -> Result<CheckedChange, Problem> {
        let id = CampaignId::new(id).map_err(Problem::invalid)?;
        let after = check_change(&change, &before)?;
        let is_published = before.draft && !after.draft;
        if change.has(Setting::Stock) || is_published {
            check_codes(app, &id, &after).map_err(|problem| problem.with("field", "stock"))?;
        }
        if change.has(Setting::Data) {
            check_data(app, &after)?;
        }
        let change = if is_published { with_publication(change, &after, now())? } else { change };
        Ok(CheckedChange { id, change, before })
    }

    async fn send(&self, app: &App, caller: &Caller, key: &str) -> Result<(), Problem> {
        let command = Command::Change { change: self.change.clone(), key: key.into() };
        match app.send(self.id.as_str(), &command, &caller.key).await? {
            Verdict::Done => Ok(()),
            refusal => Err(self.explain(refusal)),
        }
    }

    /// Returns the refusal that the log would give now.
    fn try_out(&self, app: &App) -> Result<(), Problem> {
        let state = app.flow.partition(self.id.as_str()).state();
        let refuse = |campaign: &Campaign| campaign.refuse_change(&self.change, now().max(state.now()));
        state.campaign(self.id.as_str()).and_then(refuse).map_or(Ok(()), |refusal| Err(self.explain(refusal)))
    }

    fn explain(&self, refusal: Verdict) -> Problem {
        let (change, spec) = (&self.change, &self.before);
        match refusal {
            Verdict::Conflict => {
                let is_fixed_by_intake =
                    !spec.has_begun(now()) && spec.intake.is_some() && change.has(Setting::OpensAt);
                // Nobody may have given `per_user_limit`, because it follows the limits.
                let others = change
                    .values()
                    .clone()
                    .into_iter()
                    .filter(|(setting, _)| *setting != Setting::PerUserLimit);
                let fixed = SpecChange::new(others)
                    .fixed_setting(spec)
                    .or(change.fixed_setting(spec))
                    .filter(|_| !is_fixed_by_intake);
                too_late(fixed.unwrap_or(Setting::OpensAt), is_fixed_by_intake)
            }
            Verdict::Closed => closed(change),
            Verdict::DrawPending => Problem::verdict(refusal).with("field", Setting::Waitlist.name()),
            other => Problem::verdict(other),
        }
    }
}

/// A misspelt `dry_run` must not change anything.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ApplyOptions {
    #[serde(default)]
    dry_run: bool,
}

/// `POST /v1/campaigns/{id}/apply`: creates the campaign, or changes it until it equals the definition.
pub(crate) async fn apply(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(ApplyOptions { dry_run }): Query<ApplyOptions>,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let request: Create = parse(&body)?;
    if request.id != id {
        return Err(Problem::invalid("the path and the body name different campaigns").with("field", "id"));
    }
    let existing = app.flow.partition(&id).state().campaign(&id).map(|c| (c.spec().clone(), c.stock()));
    let (id, mut wanted) = request.spec(existing.as_ref().map(|(spec, _)| spec))?;
    // A publication stays, as a pause does. Otherwise the next run of a pipeline would hide the campaign again.
    wanted.draft &= existing.as_ref().is_none_or(|(spec, _)| spec.draft);
    let (now, earlier) = (now(), existing.as_ref().map(|(spec, _)| spec.clone()));
    let is_over = |spec: &CampaignSpec| !spec.draft && spec.ends_at().min(spec.validity.until) <= now;
    let answer = |result: &str, changes: Vec<Value>| {
        let ends_now = is_over(&wanted) && !earlier.as_ref().is_some_and(is_over);
        let opens_now = wanted.has_begun(now)
            && !is_over(&wanted)
            && !earlier.as_ref().is_some_and(|spec| spec.has_begun(now));
        let is_changed = result != "unchanged";
        Json(json!({
            "id": id.as_str(), "result": result, "changes": changes, "draft": wanted.draft,
            "opens_now": opens_now && is_changed, "ends_now": ends_now && is_changed,
        }))
    };
    let Some((spec, stock)) = existing else {
        check_codes(&app, &id, &wanted)?;
        check_data(&app, &wanted)?;
        if !dry_run {
            send_create(&app, &caller, &id, wanted.clone()).await?;
        }
        return Ok(answer("created", Vec::new()));
    };
    let (different, before) =
        (differences(&wanted, &spec, stock)?, CampaignSpec { stock, ..spec.clone() }.values());
    if different.is_empty() {
        return Ok(answer("unchanged", Vec::new()));
    }
    let shown = |(setting, value): (&Setting, &campaign::Value)| {
        let [from, to] = [&before[setting], value].map(|value| setting_value(*setting, value.clone()));
        json!({ "field": setting.name(), "from": from, "to": to })
    };
    let changes = different.iter().map(shown).collect();
    let change = CheckedChange::new(&app, id.as_str(), SpecChange::new(different), spec)?;
    match dry_run {
        true => change.try_out(&app)?,
        false => change.send(&app, &caller, "").await?,
    }
    Ok(answer("changed", changes))
}

/// The wanted values that a campaign lacks. `stock` has its restocks.
fn differences(wanted: &CampaignSpec, spec: &CampaignSpec, stock: u64) -> Result<SettingValues, Problem> {
    let mut wanted = wanted.clone();
    // A definition may count the restocks, or leave them out.
    if wanted.stock == stock {
        wanted.stock = spec.stock;
    }
    // "At once" holds for every campaign that has opened.
    if wanted.opens_at == Timestamp(0) && spec.has_begun(now()) {
        wanted.opens_at = spec.opens_at;
    }
    let (mut values, before) = (wanted.values(), spec.values());
    let is_fixed = |setting: &&Setting| !setting.can_change() && values.get(setting) != before.get(setting);
    if let Some(fixed) = Setting::ALL.iter().find(is_fixed) {
        let name = fixed.name();
        let value = before.get(fixed).map_or(Value::Null, |value| setting_value(*fixed, value.clone()));
        let detail =
            format!("{name} cannot change after the creation. Set it to {value}, or choose another id");
        return Err(Problem::verdict(Verdict::Conflict).detail(detail).with("field", name));
    }
    values.retain(|setting, value| before.get(setting) != Some(value));
    Ok(values)
}
