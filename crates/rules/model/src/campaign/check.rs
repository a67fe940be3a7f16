//! Checks a definition: each setting against its range, and the settings against each other.

use alloc::{format, string::ToString, vec::Vec};

use super::{
    data,
    fields::{CodeSource, UnusedCoupons},
    info::{Kind, SettingInfo, Value},
    intake::IntakeTopic,
    settings::{CampaignSpec, Setting},
};
use crate::{Beacon, RULES, Rule, SpecError, Timestamp, allotment::Limit, ids, limits};

impl CampaignSpec {
    /// Validates all fields.
    pub fn check(&self) -> Result<(), SpecError> {
        check_range("rules", self.rules.into(), 1, RULES.into())?;
        self.intake.as_ref().map_or(Ok(()), IntakeTopic::check)?;
        for (setting, value) in self.values() {
            check_value(setting.info(), &value)?;
        }

        if self.closes_at <= self.opens_at {
            return Err(SpecError::Order);
        }
        if self.draw_end(1).is_some_and(|end| self.closes_at < end) {
            return Err(SpecError::Draw);
        }
        if self.draft && self.intake.is_some() {
            let problem =
                "cannot have an intake topic, because its records would count before the publication";
            return Err(SpecError::Combination { field: "draft", problem });
        }
        if !self.draw_beacon.is_empty() && Beacon::parse(&self.draw_beacon).is_none() {
            let problem = "draw_beacon must be PUBLIC_KEY:GENESIS_TIME:PERIOD, with 192 small hexadecimal digits and a period of 1 to 3600";
            return Err(SpecError::Text { field: "draw_beacon", problem: problem.into() });
        }
        if self.validity.until <= self.opens_at {
            return Err(SpecError::Validity);
        }
        if self.validity.remind_days > 0 && !self.validity.has_end() && !self.allotment.has_expiries() {
            return Err(SpecError::Reminder);
        }

        let total = self.total();
        if total > limits::STOCK {
            let problem =
                "is needed, unless limits give the rounds or choices quantities of up to a billion in all";
            return contradiction("stock", problem);
        }
        if let CodeSource::Pattern(pattern) = &self.codes {
            pattern.check_stock(total)?;
        }
        self.check_allotment()?;
        self.check_local_validity()?;
        self.check_times_of_draw()?;

        if self.longest_command() > limits::COMMAND_BYTES && !self.data.is_empty() {
            let problem = "data and the other strings of the campaign are too long together";
            return Err(SpecError::Text { field: "data", problem: problem.into() });
        }
        Ok(())
    }

    /// Checks the settings that depend on rounds, choices or limits.
    fn check_allotment(&self) -> Result<(), SpecError> {
        self.check_rules_of_settings()?;

        // A limit that names `user` can take the place of `per_user_limit`.
        let allotment = &self.allotment;
        if !allotment.limits().iter().any(Limit::names_user) {
            check_range("per_user_limit", self.per_user_limit.into(), 1, limits::PER_USER.into())?;
        }
        // A `per_user_limit` of 0 means that there is none.
        if (1..allotment.max_quantity()).contains(&self.per_user_limit) {
            return contradiction("max_quantity", "is more than per_user_limit allows");
        }

        if let Some(rounds) = allotment.rounds() {
            if rounds.start(self.opens_at, 1) < self.opens_at {
                return contradiction("opens_at", "is later than the first round");
            }
            if self.round_start(1) == Timestamp::NEVER {
                return contradiction("closes_at", "must be later than the first round");
            }
        }

        self.check_reservations()?;
        self.check_expiries()?;
        self.check_draws()
    }

    /// Rejects a setting that the rules version of the campaign does not have.
    fn check_rules_of_settings(&self) -> Result<(), SpecError> {
        for setting in self.stated_values().keys() {
            let since = setting.info().since;
            if since >= Rule::Allotment.since() && since > self.rules {
                return contradiction(setting.name(), "needs newer rules");
            }
        }
        Ok(())
    }

    /// Checks the settings that depend on `hold_seconds`, the time in which a reservation must be confirmed.
    fn check_reservations(&self) -> Result<(), SpecError> {
        let has_reservations = self.hold_seconds > 0;
        if self.offer_seconds > 0 && !has_reservations {
            return contradiction(
                "offer_seconds",
                "needs hold_seconds, because only reservations have a deadline",
            );
        }

        if self.hold_until != Timestamp::NEVER {
            if !has_reservations {
                return contradiction("hold_until", "needs hold_seconds, the time for wins that come later");
            }
            if self.hold_until <= self.opens_at {
                return contradiction("hold_until", "must be later than opens_at");
            }
            if self.hold_for_round {
                return contradiction("hold_until", "and hold_for_round exclude each other");
            }
        }

        if self.hold_for_round && !has_reservations {
            return contradiction("hold_for_round", "needs hold_seconds, the longest time to confirm");
        }
        if self.hold_for_round && !self.do_all_rounds_end() {
            return contradiction("hold_for_round", "needs rounds that end: set open_seconds");
        }
        Ok(())
    }

    fn check_expiries(&self) -> Result<(), SpecError> {
        if self.valid_for_round && !self.do_all_rounds_end() {
            return contradiction("valid_for_round", "needs rounds that end: set open_seconds");
        }
        if self.valid_for_round && self.validity.has_end() {
            return contradiction("valid_for_round", "excludes valid_until and valid_days");
        }

        let do_coupons_expire =
            self.validity.has_end() || self.valid_for_round || self.allotment.has_expiries();
        if self.unused_coupons != UnusedCoupons::Keep && !do_coupons_expire {
            let problem = "needs coupons that expire: set valid_for_round, valid_until or valid_days";
            return contradiction("unused_coupons", problem);
        }
        Ok(())
    }

    fn do_all_rounds_end(&self) -> bool {
        self.allotment.rounds().is_some_and(|rounds| self.round_end(rounds.count()) != Timestamp::NEVER)
    }

    fn check_draws(&self) -> Result<(), SpecError> {
        let allotment = &self.allotment;
        let is_simple =
            allotment.axes().is_empty() && allotment.persons().is_empty() && allotment.max_quantity() == 1;
        if self.draw_seconds > 0 && !is_simple && !self.has(Rule::WholeDraws) {
            let problem =
                "needs newer rules for choices, quantities or limits per fact. Create a new campaign";
            return contradiction("draw_seconds", problem);
        }

        if !self.fit_draws() {
            let problem = "is too long: each round needs time for its attempts and for its seed";
            return contradiction("draw_seconds", problem);
        }
        Ok(())
    }

    /// Refuses coupons that would end before they begin.
    fn check_local_validity(&self) -> Result<(), SpecError> {
        let first_end = self.coupon_end(1, self.opens_at);
        // A campaign that opens at once has no time from which to count days. The API checks it with its
        // clock.
        let is_known = self.opens_at > Timestamp(0) || first_end == self.validity.until;
        if self.valid_from != Timestamp::NEVER && is_known && first_end <= self.valid_from {
            return Err(SpecError::Combination {
                field: "valid_from",
                problem: "must be before the end of the first coupons",
            });
        }
        Ok(())
    }

    /// A value must not open after the start of a draw, because the fastest would get it. It must not expire
    /// before the seed.
    fn check_times_of_draw(&self) -> Result<(), SpecError> {
        if self.draw_seconds == 0 {
            return Ok(());
        }

        for (name, value, times) in self.allotment.timed_values() {
            let why = if self.is_inside_round(times.opens_at) {
                "would miss the draw. Let it open with the campaign, or at the start of a round"
            } else if self.is_before_seed(times.valid_until) {
                "would expire before its draw. Set a later valid_until"
            } else {
                continue;
            };
            let problem = format!("choice_times: {name} {value:?} {why}").into();
            return Err(SpecError::Text { field: "choice_times", problem });
        }
        Ok(())
    }

    /// Whether a round is open at this time, and has begun earlier.
    fn is_inside_round(&self, at: Timestamp) -> bool {
        at < self.ends_at() && !self.is_before_round(at) && self.round_start(self.round_at(at)) < at
    }

    /// Whether a round has begun before this time, and its draw has no seed yet.
    fn is_before_seed(&self, at: Timestamp) -> bool {
        let round = self.round_at(at);
        self.round_start(round) < at
            && self.draw_end(round).is_some_and(|end| at <= self.beacon().round_after(end).at)
    }

    /// Whether each draw takes its attempts within its round, and has its seed while the winners can still
    /// get their coupons.
    fn fit_draws(&self) -> bool {
        if self.draw_seconds == 0 {
            return true;
        }
        let Some(rounds) = self.allotment.rounds() else { return true };

        let beacon = self.beacon();
        (1..=rounds.count()).all(|round| {
            let end = self.round_end(round);
            let seed_by =
                if self.valid_for_round || self.hold_for_round { end } else { self.round_start(round + 1) };
            self.draw_end(round).is_some_and(|last| last <= end && beacon.round_after(last).at < seed_by)
        })
    }

    /// Upper bound for the bytes of a `create` or `change` with these settings, apart from the allotment.
    /// Without `data`, every one fits.
    fn longest_command(&self) -> usize {
        let mut bytes = 64 + 2 * limits::REQUEST_KEY_BYTES;

        let stated = self.stated_values();
        for (setting, value) in self.values() {
            let info = setting.info();
            if info.kind == Kind::Json || setting == Setting::ValidZone {
                continue;
            }

            // Newer settings must not make an older definition too long.
            let is_newer = matches!(setting, Setting::Draft | Setting::Zone | Setting::StoreChoice);
            let is_old = info.since < Rule::Allotment.since() && !is_newer;
            if is_old || stated.contains_key(&setting) {
                bytes += longest_field(setting, &value);
            }
        }
        bytes
    }
}

/// Upper bound for the bytes of a setting in JSON, with its name.
fn longest_field(setting: Setting, value: &Value) -> usize {
    let value_bytes = match value {
        Value::Text(text) => text.len() + text.matches(['"', '\\']).count(),
        Value::Flag(_) | Value::Number(_) | Value::Time(_) => 20,
    };
    r#","":"""#.len() + setting.name_in_log().len() + value_bytes
}

fn contradiction(field: &'static str, problem: &'static str) -> Result<(), SpecError> {
    Err(SpecError::Combination { field, problem })
}

/// Checks one value against the kind and range of its setting.
fn check_value(info: &SettingInfo, value: &Value) -> Result<(), SpecError> {
    let field = info.name;
    match (info.kind, value) {
        (Kind::Rate(_) | Kind::Budget(_), _) if *value == Value::UNLIMITED => Ok(()),
        (kind, Value::Number(number)) => {
            kind.range().map_or(Ok(()), |(min, max)| check_range(field, *number, min, max))
        }
        (Kind::Labels, Value::Text(labels)) => check_labels(labels),
        (Kind::Object, Value::Text(text)) if text.len() > limits::DATA_BYTES || !data::is_flat(text) => {
            let max = limits::DATA_BYTES;
            let problem = format!(
                "{field} must be a JSON object of up to {max} bytes. Its values must be strings, whole numbers, true or false"
            );
            Err(SpecError::Text { field, problem: problem.into() })
        }
        // A string without a default must not be empty.
        (Kind::Text(max), Value::Text(text)) if info.default.value().is_none() => {
            ids::check_text(field, text, max)
                .map_err(|error| SpecError::Text { field, problem: error.to_string().into() })
        }
        (Kind::Text(max), Value::Text(text)) if text.len() > max || text.chars().any(char::is_control) => {
            let problem = format!("{field} must have up to {max} bytes and no control characters");
            Err(SpecError::Text { field, problem: problem.into() })
        }
        (Kind::OneOf(names), Value::Text(text)) if !names.contains(&&**text) => {
            let problem = format!("{field} must be one of {}", names.join(", "));
            Err(SpecError::Text { field, problem: problem.into() })
        }
        _ => Ok(()),
    }
}

/// Checks labels: up to [`limits::LABELS`], each of 1 to [`limits::LABEL_BYTES`], without spaces around it,
/// and none twice.
fn check_labels(labels: &str) -> Result<(), SpecError> {
    if labels.is_empty() {
        return Ok(());
    }
    let all: Vec<&str> = labels.split(',').collect();
    let is_valid = |label: &&str| {
        let fits = (1..=limits::LABEL_BYTES).contains(&label.len());
        fits && label.trim() == *label && !label.chars().any(char::is_control)
    };
    let is_twice = (1..all.len()).any(|i| all[..i].contains(&all[i]));
    if all.len() > limits::LABELS || is_twice || !all.iter().all(is_valid) {
        return Err(SpecError::Labels);
    }
    Ok(())
}

fn check_range(field: &'static str, value: u64, min: u64, max: u64) -> Result<(), SpecError> {
    if (min..=max).contains(&value) { Ok(()) } else { Err(SpecError::Range { field, value, min, max }) }
}
