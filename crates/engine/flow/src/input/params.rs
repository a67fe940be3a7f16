//! Turns what a caller asks for into the parameters of a claim, and checks who may claim. The API and intake
//! topics both use it.
//!
//! The log gets only the facts that a limit names. Of a fact that identifies a person, such as a card, it
//! gets only a keyed hash.

use std::borrow::Cow;

use data_encoding::BASE64URL_NOPAD;
use dibs_model::{
    Allotment, ClaimParams, Keys,
    allotment::{Axis, Condition, ParamsError, text_of},
};
use serde::Deserialize;
use serde_json::Value;

use super::{borrowed_json::BorrowedJson, spelling::Spelling};
use crate::flow::Flow;

/// Bytes of the hash of a fact.
const HASH_BYTES: usize = 12;

const YES: &[&str] = &["true", "True", "TRUE", "yes", "Yes", "YES", "y", "Y", "1"];
const NO: &[&str] = &["false", "False", "FALSE", "no", "No", "NO", "n", "N", "0"];
/// Number of leading entries of `YES` and `NO` that always mean a boolean. The others can also be a grade or
/// a country.
const CERTAIN_SPELLINGS: usize = 3;

/// The fields of a claim beside its user, as a caller has written them.
#[derive(Debug, Default, Deserialize)]
pub struct Asked<'a> {
    /// An object with a value for each choice.
    #[serde(borrow)]
    pub choice: Option<BorrowedJson<'a>>,
    /// A whole number.
    pub quantity: Option<Value>,
    /// An object. It must come from a token or from a backend, never from a customer.
    #[serde(borrow)]
    pub facts: Option<BorrowedJson<'a>>,
}

impl Asked<'_> {
    /// The choice and the quantity, as the log has them. They are not compared with the allotment yet.
    pub fn without_facts(&self, allotment: &Allotment) -> Result<ClaimParams, ParamsError> {
        let choice = match &self.choice {
            None => Keys::new(),
            Some(choice) => keys_of(choice, allotment)
                .ok_or_else(|| invalid("choice", "choice must be an object with a string for each choice"))?,
        };
        let quantity = match &self.quantity {
            None => 1,
            // An invalid quantity becomes 0, so that the error message states the allowed range.
            Some(number) => number.as_u64().and_then(|number| number.try_into().ok()).unwrap_or(0),
        };
        Ok(ClaimParams { choice, quantity, facts: Keys::new() })
    }
}

/// Why a claim does not reach the log.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// The choice or the quantity is wrong.
    #[error(transparent)]
    Invalid(#[from] ParamsError),
    /// A fact has a value that the campaign does not allow.
    #[error("the fact {0} does not have a value that the campaign allows")]
    Refused(Box<str>),
    /// The campaign needs a fact that is not there.
    #[error("the fact {0} is missing. The token or the backend must send it")]
    Missing(Box<str>),
}

impl Flow {
    /// Checks what a caller asks for against an allotment, and returns the claim's parameters for the log.
    /// `None` stands for the default: one unit, without a choice or facts.
    pub fn params(
        &self,
        campaign: &str,
        allotment: &Allotment,
        asked: &Asked<'_>,
    ) -> Result<Option<Box<ClaimParams>>, Unfit> {
        let params = self.unchecked_params(campaign, allotment, asked)?;
        allotment.demand(&params)?;
        Ok((params != *ClaimParams::PLAIN).then(|| Box::new(params)))
    }

    /// Like [`Flow::params`], but checks only the facts. The choice may be incomplete or wrong.
    pub fn unchecked_params(
        &self,
        campaign: &str,
        allotment: &Allotment,
        asked: &Asked<'_>,
    ) -> Result<ClaimParams, Unfit> {
        let facts = asked.facts.as_ref();
        if allotment.needs_facts() && facts.is_some_and(|facts| facts.members().is_none()) {
            return Err(invalid("facts", "facts must be an object").into());
        }
        for condition in allotment.conditions() {
            check(condition, facts)?;
        }

        let params = asked.without_facts(allotment)?;
        Ok(ClaimParams { facts: self.facts_for_log(campaign, allotment, facts)?, ..params })
    }

    /// The facts that limits count by. The log gets listed values as they are, and those of a person as
    /// hashes.
    fn facts_for_log(
        &self,
        campaign: &str,
        allotment: &Allotment,
        facts: Option<&BorrowedJson<'_>>,
    ) -> Result<Keys, Unfit> {
        let listed = allotment.axes().iter().filter(|axis| axis.is_fact()).map(|axis| {
            let given = facts.and_then(|facts| fact_in(facts, axis.name()));
            let value = given.and_then(|given| listed_value(axis, given));
            Ok((axis.name(), value.ok_or_else(|| unfit(axis.name(), given))?))
        });
        let hashed = allotment.persons().iter().map(|name| {
            let given = facts.and_then(|facts| fact_in(facts, name));
            let spelled = given.and_then(|given| person(allotment, name, given));
            let hash = spelled.and_then(|value| self.hash_of(campaign, name, &value));
            Ok((&**name, hash.ok_or_else(|| unfit(name, given))?))
        });
        listed.chain(hashed).collect()
    }

    /// Differs between campaigns, so that nobody can follow a person through the log. `None` for an empty
    /// value.
    fn hash_of(&self, campaign: &str, name: &str, value: &str) -> Option<Box<str>> {
        if value.is_empty() {
            return None;
        }
        let subject = [campaign, name, value].join("\0");
        Some(BASE64URL_NOPAD.encode(&self.secret.derive("dibs fact 1", &subject)[..HASH_BYTES]).into())
    }
}

fn invalid(field: &'static str, problem: &str) -> ParamsError {
    ParamsError { field, problem: problem.into() }
}

fn check(condition: &Condition, facts: Option<&BorrowedJson<'_>>) -> Result<(), Unfit> {
    let name = condition.fact();
    if condition.forbids() {
        let is_refused = facts.is_some_and(|facts| has_forbidden(condition, facts, Some(name)));
        return if is_refused { Err(Unfit::Refused(name.into())) } else { Ok(()) };
    }
    let fact = facts.and_then(|facts| fact_in(facts, name));
    if condition.accepts(fact.map(readings).as_ref()) { Ok(()) } else { Err(unfit(name, fact)) }
}

/// Searches for a forbidden value under `path`, or in all of `given` without a path. Missing one would admit
/// an excluded customer.
///
/// Logins write roles as `[{"authority":"staff"}]` or as `{"staff":true}`. So the name of a field counts too,
/// unless it is turned off.
fn has_forbidden(condition: &Condition, given: &BorrowedJson<'_>, path: Option<&str>) -> bool {
    let is_forbidden =
        |value: &BorrowedJson<'_>| !condition.accepts(Some(&wide_readings(condition.fact(), value)));
    match (given, path) {
        (BorrowedJson::List(items), _) => items.iter().any(|item| has_forbidden(condition, item, path)),
        (BorrowedJson::Object(members), Some(path)) => members.iter().any(|(name, value)| {
            let rest = path.strip_prefix(&**name).filter(|rest| rest.is_empty() || rest.starts_with('.'));
            rest.is_some_and(|rest| has_forbidden(condition, value, rest.strip_prefix('.')))
        }),
        (BorrowedJson::Object(members), None) => members.iter().any(|(name, value)| {
            let is_off = matches!(value, BorrowedJson::Other(Value::Null))
                || value.text().is_some_and(|text| spellings_of_flag(text.trim()) == NO);
            !is_off && is_forbidden(&BorrowedJson::Text(name.clone()))
                || has_forbidden(condition, value, None)
        }),
        (value, _) => path.is_none() && is_forbidden(value),
    }
}

/// The one spelling of a fact that identifies a person.
fn person<'a>(allotment: &Allotment, name: &str, value: &'a BorrowedJson<'_>) -> Option<Cow<'a, str>> {
    let text = canonical(value.text()?);
    let declared = allotment.conditions().iter().find(|condition| condition.fact() == name);
    match declared.and_then(Condition::identifier) {
        Some(kind) => kind.canonical(&text).map(Cow::Owned),
        None => Some(text),
    }
}

fn canonical(text: Cow<'_, str>) -> Cow<'_, str> {
    Spelling::new(&text).into_changed().map_or(text, Cow::Owned)
}

fn unfit(fact: &str, value: Option<&BorrowedJson<'_>>) -> Unfit {
    if value.is_some() { Unfit::Refused(fact.into()) } else { Unfit::Missing(fact.into()) }
}

/// A name with dots can also be a path, as in `realm_access.roles`.
fn fact_in<'a>(facts: &'a BorrowedJson<'a>, name: &str) -> Option<&'a BorrowedJson<'a>> {
    let nested = || name.split('.').try_fold(facts, |object, field| object.get(field));
    facts.get(name).or_else(nested).filter(|value| !matches!(value, BorrowedJson::Other(Value::Null)))
}

/// Lists every interpretation of each item of a fact, starting with the item as it was given.
fn readings(fact: &BorrowedJson<'_>) -> Value {
    let fact = fact.to_value();
    let items = fact.as_array().map_or(std::slice::from_ref(&*fact), Vec::as_slice);
    items.iter().flat_map(|item| [item.clone()].into_iter().chain(other_readings(item))).collect()
}

/// The readings of a single value for a `not`. They include each spelling of a flag, and the roles in
/// `user,staff` or `[user, staff]`.
fn wide_readings(fact: &str, value: &BorrowedJson<'_>) -> Value {
    let mut all = other_readings(&value.to_value());
    let mut texts = Vec::from_iter(all.iter().filter_map(text_of).chain(value.text()).map(Cow::into_owned));
    texts.dedup();
    for text in &texts {
        // Spaces divide the scopes of OAuth (RFC 8693, 4.2) and the authorities of Spring.
        let has_words = matches!(fact, "scope" | "scp") || text.contains("ROLE_");
        let parts = text.split(|char| ",;|[]\"".contains(char) || has_words && char == ' ');
        all.extend(parts.chain([&**text]).chain(spellings_of_flag(text).iter().copied()).map(Value::from));
    }
    all.into()
}

/// [`YES`] or [`NO`]. It is empty for a string that is no flag.
fn spellings_of_flag(text: &str) -> &'static [&'static str] {
    [YES, NO].into_iter().find(|all| all.iter().any(|one| one.eq_ignore_ascii_case(text))).unwrap_or_default()
}

/// Logins write Hangul and accents as separate letters, a flag as `True` or `Y`, and a number as `35000.00`.
fn other_readings(item: &Value) -> Vec<Value> {
    let written =
        item.as_str().map_or_else(|| item.to_string(), |text| Spelling::new(text).canonical().into());
    let number = written.parse::<serde_json::Number>().ok();
    let is_whole = |decimals: &str| number.is_some() && decimals.bytes().all(|digit| digit == b'0');
    let whole = written.split_once('.').filter(|(_, decimals)| is_whole(decimals)).map(|(whole, _)| whole);
    let flags = spellings_of_flag(whole.unwrap_or(&written)).iter().take(CERTAIN_SPELLINGS);
    let mut others: Vec<Value> = flags.copied().map(Value::from).collect();
    others.extend(number.map(Value::from).into_iter().chain(whole.map(Value::from)));
    if item.is_string() {
        others.insert(0, written.into());
    }
    others
}

fn keys_of(choice: &BorrowedJson<'_>, allotment: &Allotment) -> Option<Keys> {
    let is_listed = |name: &str, text: &str| {
        allotment.choices().any(|axis| axis.name() == name && axis.index_of(text).is_some())
    };
    let pairs = choice.members()?.iter().map(|(name, value)| {
        let text = value.text()?;
        let stays = text.is_ascii() || is_listed(name, &text);
        Some((name, if stays { text } else { canonical(text) }))
    });
    pairs.collect()
}

/// The value, or the first item of a list, that the definition lists.
fn listed_value(axis: &Axis, given: &BorrowedJson<'_>) -> Option<Box<str>> {
    readings(given)
        .as_array()?
        .iter()
        .filter_map(text_of)
        .map(|text| Box::from(text.trim()))
        .find(|text| axis.index_of(text).is_some())
}

#[cfg(test)]
mod tests {
    use dibs_model::{CampaignSpec, RULES, Setting, campaign::Value as SettingValue};
    use serde_json::json;

    use super::*;

    fn requiring(condition: &Value) -> CampaignSpec {
        let mut values = CampaignSpec::new("t", 1).values();
        values.insert(Setting::Require, SettingValue::json(&json!({ "fact": condition })));
        CampaignSpec::from_values(RULES, values).unwrap()
    }

    fn passes(condition: &Value, fact: &Value) -> bool {
        check(&requiring(condition).allotment.conditions()[0], Some(&json!({ "fact": fact }).into())).is_ok()
    }

    #[test]
    fn the_spellings_of_an_address_or_a_number_are_one_person() {
        let emails = json!([
            ["kim.lee@gmail.com", "KimLee@Gmail.com ", "k.i.m.lee+2@googlemail.com", "kimlee@gmail.com."],
            ["kim.lee@naver.com", "Kim.Lee+event@NAVER.com"],
            ["kimlee@naver.com"],
        ]);
        let phones = json!([
            [
                "010-1234-5678",
                "01012345678",
                "+82 10-1234-5678",
                "+82 (0)10 1234 5678",
                "+82-010-1234-5678",
                "0082 10 1234 5678",
                "821012345678",
                "+082 10 1234 5678",
                1_012_345_678,
                "(+82) 10.1234.5678"
            ],
            ["010-1234-5679"],
            ["+1 (101) 234-5678", "001 101 234 5678"],
        ]);
        for (kind, people) in
            [(json!({"is": "email"}), emails), (json!({"is": "phone", "calling_code": 82}), phones)]
        {
            let spec = requiring(&kind);
            let identify =
                |fact: &Value| person(&spec.allotment, "fact", &fact.clone().into()).map(Cow::into_owned);
            let mut seen = Vec::new();
            for spellings in people.as_array().unwrap().iter().map(|all| all.as_array().unwrap()) {
                let one = identify(&spellings[0]);
                for spelling in spellings {
                    assert!(passes(&kind, spelling) && identify(spelling) == one, "{spelling}");
                }
                assert!(one.is_some() && !seen.contains(&one), "{one:?}");
                seen.push(one);
            }
            for wrong in [
                "",
                "kim",
                "@naver.com",
                "kim@",
                "a@b@c.com",
                "k\u{200b}m@a.com",
                "ｋ@a.com",
                "\"k\"@a.com",
                "010-1234-56xx",
                "119",
            ] {
                assert!(!passes(&kind, &json!(wrong)), "{wrong}");
            }
        }
    }

    #[test]
    fn a_flag_is_forbidden_however_both_sides_spell_it() {
        let groups =
            [json!([true, "TRUE", "Y", "y", "Yes", 1, "1"]), json!([false, "False", "N", "no", 0, "0"])];
        let all = || {
            groups.iter().flat_map(|group| group.as_array().unwrap().iter().map(move |one| (&group[0], one)))
        };
        for (flag, fact) in all() {
            for (forbidden, spelling) in all() {
                assert_eq!(
                    passes(&json!({ "not": spelling }), fact),
                    flag != forbidden,
                    "{fact} is not {spelling}"
                );
            }
            assert_eq!(passes(&json!({"not": "staff"}), &json!({ "staff": fact })), *flag == false, "{fact}");
        }
    }

    #[test]
    fn spaces_divide_only_scopes_and_authorities() {
        for (fact, text, is_list) in [
            ("scope", "openid staff", true),
            ("scp", "staff a", true),
            ("auth", "ROLE_A staff", true),
            ("job", "former staff", false),
        ] {
            let all = wide_readings(fact, &json!(text).into());
            assert_eq!(all.as_array().unwrap().contains(&json!("staff")), is_list, "{text}");
        }
    }

    /// Each value is followed by the ways in which logins write it.
    #[test]
    fn every_spelling_of_a_fact_gets_the_answer_of_its_value() {
        let groups = [
            json!([true, "true", "True", "TRUE", " true ", "Y", "yes", 1, "1", 1.0, "1.00"]),
            json!([false, "false", "False", "N", "no", 0, "0", 0.0, "0.00"]),
            json!([35000, "35000", 35000.0, "35000.0", "35000.00", " 35000 "]),
            json!([29999, "29999.00"]),
            json!(["골드", "\u{1100}\u{1169}\u{11af}\u{1103}\u{1173}", "골드 "]),
        ];
        for (group, spelling) in groups.iter().flat_map(|g| g.as_array().unwrap().iter().map(move |s| (g, s)))
        {
            for fact in [spelling.clone(), json!(["other", spelling])] {
                for value in groups.iter().map(|group| &group[0]) {
                    assert_eq!(passes(value, &fact), *value == group[0], "{fact} is {value}");
                    assert_eq!(
                        passes(&json!({ "not": value }), &fact),
                        *value != group[0],
                        "{fact} is not {value}"
                    );
                }
                assert_eq!(passes(&json!({"min": 30000}), &fact), group[0] == 35000, "{fact}");
            }
        }
        assert!(
            passes(&json!({"min": 30000}), &json!("30000.5")) && !passes(&json!({"max": 9}), &json!("9.5"))
        );
        assert!(!passes(&json!("7"), &json!("007")) && !passes(&json!({"min": 1}), &json!("inf")));
    }
}
