//! What a claim asks for, and the responses if it does not fit.

use dibs_api::Time;
use dibs_decide::Campaign;
use dibs_flow::{Asked, Unfit};
use dibs_model::{
    Allotment, ClaimParams, Counter, Shortage, Verdict,
    allotment::Condition,
    command::{write_json_number, write_json_string},
};
use hyper::HeaderMap;

use crate::{
    App,
    caller::{
        access::Caller,
        jwt,
        user::{UserSource, bearer},
    },
    wire::problem::{Problem, ProblemType, type_of},
};

/// The parts of a request that contain the choice, quantity and facts of a claim.
pub(super) struct ParamsSource<'a> {
    pub(super) caller: &'a Caller,
    pub(super) headers: &'a HeaderMap,
    /// The fields of the body.
    pub(super) asked: Asked<'a>,
}

impl ParamsSource<'_> {
    /// Rejects a choice or a quantity for a campaign whose rules would ignore it.
    pub(super) fn refuse_any(self) -> Result<Option<Box<ClaimParams>>, Problem> {
        let Asked { choice, quantity, .. } = self.asked;
        let refusal =
            |field| Problem::invalid("this campaign gives one unit, and has no choices").field(field);

        if choice.is_some_and(|choice| !matches!(choice.members(), Some([]))) {
            return Err(refusal("choice"));
        }
        if quantity.is_some_and(|quantity| quantity != 1) {
            return Err(refusal("quantity"));
        }
        Ok(None)
    }

    /// Reads the choice, the quantity and the facts of a claim, and checks whether the customer may claim. A
    /// fact is something known about the user, such as a membership grade.
    pub(super) fn read(
        self,
        app: &App,
        id: &str,
        allotment: &Allotment,
    ) -> Result<Option<Box<ClaimParams>>, Problem> {
        let mut asked = self.asked;
        if allotment.needs_facts() {
            if asked.facts.is_some() && !self.caller.may_state_facts() {
                return Err(Problem::forbidden(
                    "a customer cannot send facts. They come from the token, or with a key of the role service",
                ));
            }

            // The facts of a customer who has logged in are the claims of the JWT.
            if matches!(app.users, UserSource::Jwt(_)) && self.caller.has_login() {
                let claims = bearer(self.headers).and_then(jwt::claims_of);
                asked.facts = Some(claims.ok_or_else(|| unreadable_facts(allotment))?.into());
            }
        }

        app.flow.params(id, allotment, &asked).map_err(|unfit| match &unfit {
            Unfit::Invalid(error) => Problem::invalid(error).field(error.field),
            Unfit::Refused(fact) | Unfit::Missing(fact) => Problem::new(ProblemType::NotEligible)
                .detail(&unfit)
                .with(|members| members.fact = Some(fact.to_string())),
        })
    }
}

/// Unreadable facts must not count as missing, because a missing fact passes a condition with `not`.
fn unreadable_facts(allotment: &Allotment) -> Problem {
    let required = allotment.conditions().iter().map(Condition::fact);
    let listed = allotment.axes().iter().filter(|axis| axis.is_fact()).map(|axis| axis.name());
    let first = required.chain(listed).chain(allotment.persons().iter().map(|name| &**name)).next();
    Problem::new(ProblemType::NotEligible)
        .detail(
            "the facts of the JWT cannot be read. The login must write no broken Unicode, no number out of range, \
             and no deeply nested value",
        )
        .with(|members| members.fact = first.map(str::to_owned))
}

/// Returns the problem body for a claim that the stock or a limit has refused. The JSON is written by hand
/// for speed, because a store that is sold out gets most claims of a rush.
pub(super) fn shortage_body(campaign: &Campaign, verdict: Verdict, shortage: Shortage) -> Vec<u8> {
    let name = verdict.name();
    let title = type_of(verdict).info().title;

    let mut out = Vec::with_capacity(256);
    for text in [
        r#"{"type":"urn:dibs:problem:"#,
        name,
        r#"","title":""#,
        title,
        r#"","status":409,"verdict":""#,
        name,
        r#"","limit":{"per":["#,
    ] {
        out.extend_from_slice(text.as_bytes());
    }

    // The keys by which the exhausted limit counts. The stock has none.
    let mut period = None;
    match shortage.counter {
        Counter::Stock => {}
        Counter::PerUser => out.extend_from_slice(br#""user""#),
        Counter::Part { axis, has_round } => {
            let choice = axis.map(|axis| campaign.spec().allotment.axes()[usize::from(axis)].name());
            write_names(has_round.then_some("round").into_iter().chain(choice), &mut out);
        }
        Counter::Limit(index) => {
            let limit = &campaign.spec().allotment.limits()[usize::from(index)];
            write_names(limit.per().iter().map(String::as_str), &mut out);
            period = campaign.spec().allotment.period_key(limit);
        }
    }

    write_json_number(r#"],"max":"#, shortage.max, &mut out);
    write_json_number(r#","remaining":"#, shortage.left, &mut out);
    if let Some(period) = period.filter(|key| *key != "round") {
        out.extend_from_slice(br#","period":"#);
        write_json_string(period, &mut out);
    }
    out.push(b'}');

    if shortage.next_round > 0 {
        write_json_number(r#","next_round":"#, shortage.next_round, &mut out);
        Time(campaign.spec().round_start(shortage.next_round)).write_after(r#","opens_at":"#, &mut out);
    }
    out.push(b'}');
    out
}

fn write_names<'a>(names: impl Iterator<Item = &'a str>, out: &mut Vec<u8>) {
    for (index, name) in names.enumerate() {
        if index > 0 {
            out.push(b',');
        }
        write_json_string(name, out);
    }
}
