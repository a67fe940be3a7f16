//! Turns what a caller asks for into the wish of a claim, and checks who may claim. The API and intake topics both use it.
//!
//! The log gets only the facts that a limit names. Of a fact that identifies a person, such as a card, it gets only a keyed hash.

use data_encoding::BASE64URL_NOPAD;
use dibs_model::{
    Allotment, Keys, Wish,
    allotment::{Axis, Condition, WishError, text_of},
};
use serde::Deserialize;
use serde_json::Value;

use crate::{flow::Flow, spelling::Spelling};

/// Bytes of the hash of a fact.
const HASH_BYTES: usize = 12;

/// The fields of a claim beside its user, as a caller has written them.
#[derive(Debug, Default, Deserialize)]
pub struct Asked {
    /// An object with a value for each choice.
    pub choice: Option<Value>,
    /// A whole number.
    pub quantity: Option<Value>,
    /// An object. It must come from a token or from a backend, never from a customer.
    pub facts: Option<Value>,
}

/// Why a claim does not reach the log.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// The choice or the quantity is wrong.
    #[error(transparent)]
    Invalid(#[from] WishError),
    /// A fact has a value that the campaign does not allow.
    #[error("the fact {0} does not have a value that the campaign allows")]
    Refused(Box<str>),
    /// The campaign needs a fact that is not there.
    #[error("the fact {0} is missing. The token or the backend must send it")]
    Missing(Box<str>),
}

impl Flow {
    /// Checks a claim against an allotment. `None` is one unit, without a choice.
    pub fn wish(
        &self,
        campaign: &str,
        allotment: &Allotment,
        asked: &Asked,
    ) -> Result<Option<Box<Wish>>, Unfit> {
        let invalid = |field, problem: &str| WishError { field, problem: problem.into() };
        if allotment.needs_facts() && asked.facts.as_ref().is_some_and(|facts| !facts.is_object()) {
            return Err(invalid("facts", "facts must be an object").into());
        }
        let fact = |name: &str| fact_in(asked.facts.as_ref()?, name);
        let is_met = |condition: &Condition| {
            let given = fact(condition.fact());
            condition.accepts(given) || condition.accepts(given.map(composed).as_ref())
        };
        if let Some(failed) = allotment.conditions().iter().find(|condition| !is_met(condition)) {
            return Err(unfit(failed.fact(), fact(failed.fact())));
        }
        let choice = asked.choice.as_ref().map_or(Some(Keys::new()), |choice| keys_of(choice, allotment));
        let choice = choice
            .ok_or_else(|| invalid("choice", "choice must be an object with a text for each choice"))?;
        // 0 is out of range, so the message names the right one.
        let quantity =
            asked.quantity.as_ref().map_or(Some(1), |number| number.as_u64()?.try_into().ok()).unwrap_or(0);
        let listed = allotment.axes().iter().filter(|axis| axis.is_fact()).map(|axis| {
            let value = |given| listed_value(axis, given).or_else(|| listed_value(axis, &composed(given)));
            (axis.name(), fact(axis.name()).and_then(value))
        });
        let persons = allotment.persons().iter().map(|name| &**name);
        let hashed =
            persons.map(|name| (name, fact(name).and_then(|given| self.hash_of(campaign, name, given))));
        let facts = listed
            .chain(hashed)
            .map(|(name, value)| Ok((name, value.ok_or_else(|| unfit(name, fact(name)))?)));
        let wish = Wish { choice, quantity, facts: facts.collect::<Result<_, Unfit>>()? };
        allotment.demand(&wish)?;
        Ok((wish != *Wish::PLAIN).then(|| Box::new(wish)))
    }

    /// Differs between campaigns, so that nobody can follow a person through the log. `None` for an empty value.
    fn hash_of(&self, campaign: &str, name: &str, value: &Value) -> Option<Box<str>> {
        let text = text_of(value)?;
        let spelling = Spelling::new(&text);
        let subject =
            [campaign, name, Some(spelling.canonical()).filter(|text| !text.is_empty())?].join("\0");
        Some(BASE64URL_NOPAD.encode(&self.secret.derive("dibs fact 1", &subject)[..HASH_BYTES]).into())
    }
}

fn unfit(fact: &str, value: Option<&Value>) -> Unfit {
    if value.is_some() { Unfit::Refused(fact.into()) } else { Unfit::Missing(fact.into()) }
}

/// A name with dots can also be a path, as in `realm_access.roles`.
fn fact_in<'a>(facts: &'a Value, name: &str) -> Option<&'a Value> {
    let nested = || name.split('.').try_fold(facts, |object, field| object.get(field));
    facts.get(name).or_else(nested).filter(|value| !value.is_null())
}

/// Some systems send Hangul and accents as separate letters.
fn composed(fact: &Value) -> Value {
    match fact {
        Value::String(text) => Spelling::new(text).canonical().into(),
        Value::Array(items) => items.iter().map(composed).collect(),
        other => other.clone(),
    }
}

fn keys_of(choice: &Value, allotment: &Allotment) -> Option<Keys> {
    let is_listed = |name: &str, text: &str| {
        allotment.choices().any(|axis| axis.name() == name && axis.index_of(text).is_some())
    };
    let pairs = choice.as_object()?.iter().map(|(name, value)| {
        let text = text_of(value)?;
        let stays = text.is_ascii() || is_listed(name, &text);
        Some((name, if stays { text } else { Spelling::new(&text).canonical().to_owned().into() }))
    });
    pairs.collect()
}

/// The value, or the first item of a list, that the definition lists.
fn listed_value(axis: &Axis, given: &Value) -> Option<Box<str>> {
    let items = given.as_array().map_or(std::slice::from_ref(given), Vec::as_slice);
    items
        .iter()
        .filter_map(text_of)
        .map(|text| Box::from(text.trim()))
        .find(|text| axis.index_of(text).is_some())
}
