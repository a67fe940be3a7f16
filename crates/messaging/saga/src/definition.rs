//! Definitions of sagas: data from a TOML file, validated as a whole before anything runs.

use std::{collections::BTreeMap, fmt, ops::Range};

use dibs_log::check_topic_name;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use toml::Spanned;

use crate::{
    SAGAS_TOPIC,
    reply_rules::{DEFAULT_RULES, ReplyPattern, ReplyRules},
};

/// Maximum number of steps of a saga. Together with the size limit of replies, it keeps commands below
/// Kafka's limit of 1 MB.
pub(crate) const MAX_STEPS: usize = 32;
/// Name of the built-in last step of a compensation, which gives up the coupon.
pub(crate) const COUPON_STEP: &str = "coupon";
/// Type of the coupon event that tells grants and replacements from other wins.
pub(crate) const ISSUED: &str = "issued";
/// Maximum number of characters of a name.
const MAX_NAME: usize = 40;
/// Longest period, in ms: ten years.
const MAX_PERIOD_MS: u64 = 3_650 * 86_400_000;
/// How long finished sagas are kept by default: 30 days. A replayed event would run a forgotten saga again.
const DEFAULT_KEEP: Period = Period(30 * 86_400_000);
/// What 0.9.0 and earlier releases have stored for an omitted `retries`.
const EARLIER_RETRIES: u32 = 3;
/// The same for `compensate_retries`.
const EARLIER_COMPENSATE_RETRIES: u32 = 10;
/// Retries of a step without `retries` that the default of `expected` allows for.
const EXPECTED_RETRIES: u32 = 3;

/// What a saga does. A running saga keeps the version that it started with.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Definition {
    /// Name of the saga.
    pub name: Name,
    /// Version, from 1. Increase it with every change.
    pub version: u32,
    /// Which events start a saga. Without it, only the API does.
    pub start: Option<StartEvent>,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// How the services reply, unless a step declares it.
    pub reply: ReplyRules,
    /// How long finished sagas are kept.
    pub keep: Period,
    /// Whether `keep` is the default, because the file omits it. The log stores only the value.
    #[serde(skip)]
    omits_keep: bool,
    /// Age from which an unfinished saga counts as overdue.
    pub expected: Period,
    /// Whether a failed saga gives up its coupon, so that the next user on the waitlist gets it.
    pub cancels_coupon: bool,
    /// Topic that gets an event when a saga is completed, is compensated or needs attention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Topic>,
    /// False in the stored definitions of 0.9.0 and earlier, which have a number for each omitted `retries`.
    #[serde(default)]
    pub(crate) waits_by_default: bool,
}

/// The events that start a saga.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StartEvent {
    /// Topic of the events.
    pub topic: Topic,
    /// Type of the events, as in their header `ce_type`. `None` means all events of the topic.
    #[serde(rename = "type", default)]
    pub event_type: Option<String>,
    /// Selects campaigns by their id or their `data`. `None` means all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub campaigns: Option<ReplyPattern>,
    /// Whether a coupon counts that staff have granted, without replacing one. `None` means that it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grants: Option<bool>,
    /// Whether a coupon counts that replaces another one. `None` means that it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replacements: Option<bool>,
}

impl StartEvent {
    /// Whether events of the type `issued` start the saga.
    pub fn includes_issued(&self) -> bool {
        self.event_type.as_deref().is_none_or(|name| name == ISSUED)
    }

    fn validate(&self) -> Result<(), String> {
        let is_about_campaigns = |ReplyPattern { field, header, body, .. }: &ReplyPattern| {
            field.as_deref().is_some_and(|field| field == "campaign" || field.starts_with("data."))
                && header.is_none()
                && body.is_none()
        };
        if !self.campaigns.iter().all(is_about_campaigns) {
            return Err("start.campaigns takes one matcher: { field = \"campaign\", equals = \"ID\" } for one campaign, \
                { field = \"data.NAME\", equals = \"VALUE\" } for those with this data, or { field = \"campaign\" } for all"
                .to_owned());
        }
        if !self.includes_issued() && self.grants.or(self.replacements).is_some() {
            return Err(format!("start.grants and start.replacements apply only to the type {ISSUED}"));
        }
        Ok(())
    }
}

/// How a step is undone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub enum Compensation {
    /// By a command to this topic.
    Command(Topic),
    /// Its effect may stay, like that of a notification.
    NotNeeded,
}

impl TryFrom<Value> for Compensation {
    type Error = String;

    fn try_from(value: Value) -> Result<Compensation, String> {
        match value {
            Value::String(topic) => topic.try_into().map(Compensation::Command),
            Value::Bool(false) => Ok(Compensation::NotNeeded),
            _ => Err("compensate is a topic, or false if the step needs no compensation".to_owned()),
        }
    }
}

impl From<Compensation> for Value {
    fn from(compensation: Compensation) -> Value {
        match compensation {
            Compensation::Command(topic) => topic.0.into(),
            Compensation::NotNeeded => false.into(),
        }
    }
}

/// A step of a saga.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// Name, unique in the saga.
    pub name: Name,
    /// Topic for the command.
    pub command: Topic,
    /// How the step is undone. With `None`, an unknown outcome needs an operator.
    #[serde(default)]
    pub compensate: Option<Compensation>,
    /// How long a reply may take.
    #[serde(default = "Step::default_timeout")]
    pub timeout: Period,
    /// How often a command is repeated after errors and timeouts, before the saga is compensated. With
    /// `None`, the saga waits for its service.
    pub retries: Option<u32>,
    /// How often a compensation is repeated, before a person must look at the saga. With `None`, it waits.
    pub compensate_retries: Option<u32>,
    /// Consecutive steps with the same group run in parallel.
    #[serde(default)]
    pub group: Option<Name>,
    /// How the service replies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply: Option<ReplyRules>,
    /// How the replies to the compensation differ from `reply`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compensate_reply: Option<ReplyRules>,
}

impl Step {
    /// Topic for the command that undoes the step.
    pub fn compensation_topic(&self) -> Option<&str> {
        match self.compensate.as_ref()? {
            Compensation::Command(topic) => Some(topic),
            Compensation::NotNeeded => None,
        }
    }

    fn validate_replies(&self) -> Result<(), String> {
        if self.compensate_reply.is_some() && self.compensation_topic().is_none() {
            return Err("compensate_reply needs compensate".to_owned());
        }
        self.reply.iter().chain(&self.compensate_reply).try_for_each(ReplyRules::validate)
    }

    fn default_timeout() -> Period {
        Period(30_000)
    }
}

/// Declares a string that is checked when it is read.
macro_rules! checked_text {
    ($(#[$doc:meta])* $name:ident, $check:expr) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<$name, String> {
                let check: fn(&str) -> Result<(), String> = $check;
                check(&text).map(|()| $name(text))
            }
        }

        impl From<$name> for String {
            fn from(text: $name) -> String {
                text.0
            }
        }

        impl std::ops::Deref for $name {
            type Target = str;

            fn deref(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

checked_text! {
    /// Name of a saga, a step or a group: up to 40 ASCII letters, digits, `-` and `_`.
    Name, |text| {
        let is_valid = |b: u8| b.is_ascii_alphanumeric() || b"-_".contains(&b);
        match !text.is_empty() && text.len() <= MAX_NAME && text.bytes().all(is_valid) {
            true => Ok(()),
            false => Err(format!("{text:?} is not a name of 1 to {MAX_NAME} letters, digits, - and _")),
        }
    }
}

checked_text! {
    /// Name of a Kafka topic.
    Topic, |text| {
        check_topic_name(text).map_err(|_| format!("{text:?} is not the name of a Kafka topic"))?;
        match text == SAGAS_TOPIC {
            true => Err(format!("{SAGAS_TOPIC} is for the replies")),
            false => Ok(()),
        }
    }
}

/// A duration such as `10s` or `2h`, in ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Period(u64);

impl Period {
    /// Milliseconds.
    pub fn ms(self) -> u64 {
        self.0
    }
}

impl TryFrom<String> for Period {
    type Error = String;

    fn try_from(text: String) -> Result<Period, String> {
        let parsed = humantime::parse_duration(&text).ok();
        let ms = parsed.and_then(|duration| u64::try_from(duration.as_millis()).ok());
        ms.filter(|ms| (1..=MAX_PERIOD_MS).contains(ms)).map(Period).ok_or_else(|| {
            format!("{text:?} is not a duration of 1ms to 10 years, such as \"10s\", \"5m\" or \"2h\"")
        })
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = humantime::format_duration(std::time::Duration::from_millis(self.0)).to_string();
        f.write_str(&text.replace(' ', ""))
    }
}

impl From<Period> for String {
    fn from(period: Period) -> String {
        period.to_string()
    }
}

/// Why a file with definitions is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct DefinitionError {
    /// Line of the mistake, from 1.
    pub line: usize,
    /// What is wrong.
    pub reason: String,
}

/// The file as it is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    saga: BTreeMap<Name, Spanned<SagaTable>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SagaTable {
    #[serde(default = "first_version")]
    version: Spanned<u32>,
    start: Option<Spanned<StartEvent>>,
    #[serde(default)]
    step: Vec<Spanned<Step>>,
    #[serde(default)]
    reply: Option<Spanned<ReplyRules>>,
    keep: Option<Period>,
    expected: Option<Period>,
    failed: Option<FailedTable>,
    outcome: Option<Spanned<Topic>>,
}

fn first_version() -> Spanned<u32> {
    Spanned::new(0..0, 1)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FailedTable {
    coupon: Option<CouponAction>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum CouponAction {
    Cancel,
}

/// Reads and validates all definitions of a TOML file.
///
/// # Errors
/// The first mistake, with its line.
pub fn parse_definitions(text: &str) -> Result<Vec<Definition>, DefinitionError> {
    let error = |at: Range<usize>, reason: String| {
        let before = text.get(..at.start).unwrap_or(text);
        DefinitionError { line: before.matches('\n').count() + 1, reason }
    };
    let file: File =
        toml::from_str(text).map_err(|e| error(e.span().unwrap_or_default(), e.message().to_owned()))?;
    if file.saga.is_empty() {
        return Err(error(0..0, "the file has no [saga.NAME]".to_owned()));
    }
    let definition = |(name, table): (Name, Spanned<SagaTable>)| {
        let at = table.span();
        table.into_inner().validate(name, at).map_err(|(at, reason)| error(at, reason))
    };
    file.saga.into_iter().map(definition).collect()
}

impl SagaTable {
    /// Checks a saga, and fills in its defaults. `at` is the saga's range of bytes in the TOML file. An error
    /// has the range that it is about, and a message.
    fn validate(self, name: Name, at: Range<usize>) -> Result<Definition, (Range<usize>, String)> {
        if *self.version.get_ref() == 0 {
            return Err((self.version.span(), "versions begin with 1".to_owned()));
        }
        if self.step.is_empty() || self.step.len() > MAX_STEPS {
            return Err((at, format!("the saga {name} needs 1 to {MAX_STEPS} steps ([[saga.{name}.step]])")));
        }
        if let Some(start) = &self.start {
            start.get_ref().validate().map_err(|reason| (start.span(), reason))?;
        }
        if let Some(reply) = &self.reply {
            reply.get_ref().validate().map_err(|reason| (reply.span(), reason))?;
        }
        for (index, step) in self.step.iter().enumerate() {
            validate_step(step.get_ref(), &self.step[..index]).map_err(|reason| (step.span(), reason))?;
        }

        // By default, a saga is overdue after the time that all its steps need to time out on every attempt.
        let steps: Vec<Step> = self.step.into_iter().map(Spanned::into_inner).collect();
        let attempts = |step: &Step| u64::from(step.retries.unwrap_or(EXPECTED_RETRIES)) + 1;
        let step_times = steps.iter().map(|step| step.timeout.ms().saturating_mul(attempts(step)));
        let longest_ms = step_times.fold(0, u64::saturating_add).min(MAX_PERIOD_MS);

        let outcome_at = self.outcome.as_ref().map_or(at, Spanned::span);
        let definition = Definition {
            name,
            version: self.version.into_inner(),
            start: self.start.map(Spanned::into_inner),
            reply: self.reply.map(Spanned::into_inner).unwrap_or_default().or(&DEFAULT_RULES),
            keep: self.keep.unwrap_or(DEFAULT_KEEP),
            omits_keep: self.keep.is_none(),
            expected: self.expected.unwrap_or(Period(longest_ms)),
            cancels_coupon: self.failed.is_some_and(|failed| failed.coupon.is_some()),
            outcome: self.outcome.map(Spanned::into_inner),
            waits_by_default: true,
            steps,
        };
        definition.validate_outcome().map_err(|reason| (outcome_at, reason))?;
        Ok(definition)
    }
}

impl Definition {
    /// Whether this definition of a file says the same as a stored one. An omitted `keep` equals any, because
    /// the stored one may have had another default.
    pub(crate) fn matches_stored(&self, stored: &Definition) -> bool {
        let keep = if self.omits_keep { stored.keep } else { self.keep };
        let mut own = Definition { keep, omits_keep: false, ..self.clone() };

        // The new default needs a new version, so that an unchanged file alters no saga.
        if !stored.waits_by_default {
            own.waits_by_default = false;
            for step in &mut own.steps {
                step.retries.get_or_insert(EARLIER_RETRIES);
                step.compensate_retries.get_or_insert(EARLIER_COMPENSATE_RETRIES);
            }
        }
        *stored == own
    }

    /// Whether a step waits by this definition of a file, but gives up by its stored form.
    pub(crate) fn waits_unlike(&self, stored: &Definition) -> bool {
        !stored.waits_by_default && self.matches_stored(stored) && self.steps != stored.steps
    }

    fn validate_outcome(&self) -> Result<(), String> {
        let Some(outcome) = self.outcome.as_deref() else { return Ok(()) };
        let start_topic = self.start.iter().map(|start| &*start.topic);
        if start_topic.chain(self.command_topics()).any(|topic| topic == outcome) {
            return Err(format!("the outcome needs a topic of its own, but the saga also uses {outcome}"));
        }
        Ok(())
    }

    /// The steps that run one after the other, as ranges of step numbers. Steps of one range run in parallel.
    pub fn stages(&self) -> Vec<Range<u8>> {
        let mut stages: Vec<Range<u8>> = Vec::new();
        for (i, step) in (0_u8..).zip(&self.steps) {
            let previous = i.checked_sub(1).and_then(|p| self.steps[usize::from(p)].group.as_ref());
            match stages.last_mut() {
                Some(stage) if step.group.is_some() && previous == step.group.as_ref() => stage.end = i + 1,
                _ => stages.push(i..i + 1),
            }
        }
        stages
    }

    /// The topics of its commands and compensations, with repetitions.
    fn command_topics(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().flat_map(|step| step.compensation_topic().into_iter().chain([&*step.command]))
    }

    /// The topics to which it writes, with repetitions: those of its commands, and that of its outcome.
    pub fn target_topics(&self) -> impl Iterator<Item = &str> {
        self.command_topics().chain(self.outcome.as_deref())
    }

    /// The rules for the replies to a step and to its compensation, with all that they inherit.
    pub(crate) fn reply_rules(&self, step: &Step) -> [ReplyRules; 2] {
        let execute = step.reply.clone().unwrap_or_default().or(&self.reply).or(&DEFAULT_RULES);
        let compensate = step.compensate_reply.clone().unwrap_or_default().or(&execute);
        [execute, compensate]
    }

    /// The steps that can mistake a failure for a success.
    pub fn steps_without_success(&self) -> Vec<&str> {
        let undeclared = self.steps.iter().filter(|step| self.reply_rules(step)[0].success.is_none());
        undeclared.map(|step| &*step.name).collect()
    }

    /// The steps that neither have a compensation nor declare that they need none.
    pub fn steps_without_compensation(&self) -> Vec<&str> {
        self.steps.iter().filter(|step| step.compensate.is_none()).map(|step| &*step.name).collect()
    }
}

/// Checks a step against those before it.
fn validate_step(step: &Step, earlier: &[Spanned<Step>]) -> Result<(), String> {
    if &*step.name == COUPON_STEP {
        return Err(format!("the name {COUPON_STEP} is for the built-in step"));
    }
    if earlier.iter().any(|other| other.get_ref().name == step.name) {
        return Err(format!("there are two steps with the name {}", step.name));
    }
    step.validate_replies().map_err(|reason| format!("in the step {}, {reason}", step.name))?;

    let previous_group = earlier.last().and_then(|previous| previous.get_ref().group.as_ref());
    let begins_group = step.group.is_some() && previous_group != step.group.as_ref();
    if begins_group && earlier.iter().any(|other| other.get_ref().group == step.group) {
        return Err("the steps of a group must follow each other".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = r#"
[saga.fulfil]
version = 3
start = { topic = "dibs.coupons", type = "issued" }

[[saga.fulfil.step]]
name = "charge"
command = "payments.commands"
timeout = "10s"
compensate = "payments.commands"

[[saga.fulfil.step]]
name = "ship"
group = "send"
command = "shipping.commands"
timeout = "2h"
reply = { protocol = "nestjs", success = { field = "sent", equals = true } }
[[saga.fulfil.step]]
name = "tell"
group = "send"
command = "messages.commands"
compensate = false
[saga.fulfil.failed]
coupon = "cancel"
"#;

    #[test]
    fn a_definition_survives_json() {
        let [definition] = parse_definitions(VALID).unwrap().try_into().unwrap();
        assert_eq!(definition.stages(), [0..1, 1..3]);
        assert!(definition.cancels_coupon);
        assert_eq!(definition.steps[1].timeout.ms(), 7_200_000);
        assert_eq!(definition.steps_without_compensation(), ["ship"]);
        let json = serde_json::to_string(&definition).unwrap();
        assert!(definition.matches_stored(&serde_json::from_str(&json).unwrap()));
    }

    #[test]
    fn a_step_inherits_the_success_of_its_saga() {
        let undeclared = |text: &str| parse_definitions(text).unwrap()[0].steps_without_success().join(" ");
        assert_eq!(undeclared(VALID), "charge tell");
        assert_eq!(undeclared(&VALID.replace("version = 3", "reply.success = { field = \"ok\" }")), "");
    }

    /// Otherwise the start would report an unchanged file as changed.
    #[test]
    fn a_released_definition_matches_its_file() {
        let stored = concat!(
            r#"{"name":"s","version":1,"start":null,"steps":[{"name":"a","command":"t","compensate":null,"#,
            r#""timeout":"30s","retries":3,"compensate_retries":10,"group":null}],"reply":{"#,
            r#""refused":{"field":"refused","header":null,"equals":null},"#,
            r#""error":{"field":null,"header":"x","equals":null}},"keep":"1h","expected":"2m","cancels_coupon":false}"#
        );
        let file = "[saga.s]\nreply = { error = { header = 'x' } }\nstep = [{ name = 'a', command = 't' }]";
        let parse = |keep: &str| parse_definitions(&format!("{file}\n{keep}")).unwrap().remove(0);
        assert!(parse("").waits_unlike(&serde_json::from_str(stored).unwrap()));
        for (keep, matches) in [("", true), ("keep = '1h'", true), ("keep = '30d'", false)] {
            assert_eq!(parse(keep).matches_stored(&serde_json::from_str(stored).unwrap()), matches, "{keep}");
        }
    }

    #[test]
    fn deleting_written_retries_is_a_change() {
        let parse = |text: &str| parse_definitions(text).unwrap().remove(0);
        let written = parse(&VALID.replace("timeout = \"2h\"", "timeout = \"2h\"\nretries = 3"));
        let stored = serde_json::from_str(&serde_json::to_string(&written).unwrap()).unwrap();
        assert!(written.matches_stored(&stored));
        assert!(!parse(VALID).matches_stored(&stored));
    }

    #[test]
    fn a_new_definition_stores_that_it_keeps_finished_sagas_for_30_days() {
        let stored = serde_json::to_value(&parse_definitions(VALID).unwrap()[0]).unwrap();
        assert_eq!(stored["keep"], "30days");
    }

    /// The definition is stored as JSON, which has the same limits as the file.
    #[test]
    fn the_expected_time_of_many_long_retries_is_a_valid_period() {
        let endless = VALID.replace("timeout = \"2h\"", "timeout = \"3650days\"\nretries = 4294967295");
        let [definition] = parse_definitions(&endless).unwrap().try_into().unwrap();
        assert_eq!(definition.expected.ms(), MAX_PERIOD_MS);
        let json = serde_json::to_string(&definition).unwrap();
        assert!(definition.matches_stored(&serde_json::from_str(&json).unwrap()));
    }

    #[test]
    fn mistakes_are_reported_with_their_line() {
        for (find, replace, line, reason) in [
            ("timeout = \"10s\"", "timeout = \"soon\"", 9, "is not a duration"),
            ("timeout = \"10s\"", "timeout = 10", 9, "invalid type"),
            ("timeout = \"10s\"", "timeuot = \"10s\"", 9, "unknown field"),
            ("\"shipping.commands\"", "\"ship ping\"", 15, "Kafka topic"),
            ("\"shipping.commands\"", "\"dibs.sagas\"", 15, "for the replies"),
            ("name = \"ship\"", "name = \"charge\"", 12, "two steps"),
            ("name = \"ship\"", "name = \"coupon\"", 12, "built-in"),
            ("name = \"ship\"", "name = \"s h\"", 13, "is not a name"),
            ("field = \"sent\", ", "", 12, "in the step ship, success needs exactly one of"),
            ("equals = true", "header = \"h\"", 12, "exactly one of"),
            ("field = \"sent\"", "body = \"OK\"", 12, "remove equals"),
            ("equals = true", "equals = [1, 2]", 17, "one string, number or boolean"),
            ("{ field = \"sent\", equals = true }", "\"OK\"", 17, "a table such as"),
            ("\"nestjs\"", "\"nest\"", 17, "`spring` or `nestjs`"),
            ("reply =", "compensate_reply =", 12, "needs compensate"),
            ("version = 3", "reply.success = {}", 3, "exactly one of"),
            ("compensate = false", "compensate = true", 22, "a topic, or false"),
            ("\"issued\"", "\"issued\", campaigns = [\"mug\"]", 4, "takes one matcher"),
            ("\"issued\"", "\"issued\", campaigns = { field = \"id\" }", 4, "takes one matcher"),
            ("\"issued\"", "\"redeemed\", grants = false", 4, "only to the type issued"),
            ("version = 3", "outcome = \"shipping.commands\"", 3, "a topic of its own"),
            ("version = 3", "outcome = \"dibs.coupons\"", 3, "a topic of its own"),
            ("version = 3", "version = 0", 3, "begin with 1"),
            ("coupon = \"cancel\"", "coupon = \"keep\"", 24, "unknown variant"),
            ("[saga.fulfil]", "[saga.fulfil", 2, ""),
        ] {
            assert!(VALID.contains(find));
            let error = parse_definitions(&VALID.replacen(find, replace, 1)).unwrap_err();
            assert!(error.line == line && error.reason.contains(reason), "{replace}: {error}");
        }
        let error = parse_definitions("[saga.a]\nversion = 1\n").unwrap_err();
        assert!(error.reason.contains("1 to 32 steps"), "{error}");
        assert!(parse_definitions("").is_err());
    }
}
