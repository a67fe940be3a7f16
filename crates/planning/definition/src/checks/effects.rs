//! Rejects a change that is well-formed, but that customers would not notice.

use std::ops::RangeInclusive;

use dibs_calendar::{RoundsSetting, Time};
use dibs_model::{
    CampaignSpec, Rule, Setting, Timestamp,
    allotment::Rounds,
    campaign::{Changes, Commitment},
    limits::ROUNDS,
};

use crate::{Invalid, Obstacle};

/// Rejects a change of a setting that cannot have its effect. Before the opening it checks only `closes_at`,
/// because people edit a draft one setting at a time.
pub fn check_effect(spec: &CampaignSpec, before: &CampaignSpec, now: Timestamp) -> Result<(), Invalid> {
    let change = Changed { spec, before, now };
    let old = before.values();

    for (setting, value) in spec.values() {
        let is_changed = old.get(&setting) != Some(&value);
        let is_checked = change.is_running() || setting == Setting::ClosesAt;
        if is_changed
            && is_checked
            && !change.is_too_late(setting)
            && let Some(idle) = change.why_idle(setting)
        {
            return Err(change.rejection(setting, &idle));
        }
    }
    check_expiry(spec, before)
}

/// Rejects a change that adds rounds after the expiry of the coupons. Pages would announce them, and they
/// would never open.
fn check_expiry(spec: &CampaignSpec, before: &CampaignSpec) -> Result<(), Invalid> {
    let until = spec.validity.until;
    let last_round = |spec: &CampaignSpec| spec.round_at(Timestamp::NEVER);
    let last_start = spec.round_start(last_round(spec));
    // Rounds without a count or a closing time end with the coupons.
    let has_end = (1..ROUNDS).contains(&last_round(spec));
    if spec.draft || !has_end || last_start < until || last_start <= before.round_start(last_round(before)) {
        return Ok(());
    }

    let detail = format!(
        "the coupons expire at {}, so the round at {} would never open. Change valid_until too",
        Time(until),
        Time(spec.round_start(spec.round_at(Timestamp(until.0 - 1)) + 1)),
    );
    let setting = if spec.allotment == before.allotment { Setting::ClosesAt } else { Setting::Rounds };
    let invalid = Invalid::within(setting, detail);
    Err(Invalid { obstacle: Some(Obstacle::ExpiresFirst), blocked_by: Some(Setting::ValidUntil), ..invalid })
}

/// A definition after and before a change.
#[derive(Clone, Copy)]
struct Changed<'a> {
    spec: &'a CampaignSpec,
    before: &'a CampaignSpec,
    now: Timestamp,
}

/// Why a new value changes nothing.
struct Idle {
    /// The reason, and the next step.
    why: String,
    /// The setting that must change too.
    blocked_by: Option<Setting>,
}

impl Idle {
    fn because(why: impl Into<String>) -> Idle {
        Idle { why: why.into(), blocked_by: None }
    }

    fn blocked_by(setting: Setting, why: impl Into<String>) -> Idle {
        Idle { why: why.into(), blocked_by: Some(setting) }
    }
}

impl Changed<'_> {
    /// Whether the log rejects a change of this setting anyway, because the campaign has ended.
    fn is_too_late(self, setting: Setting) -> bool {
        let Changed { spec, before, now } = self;
        !spec.has(Rule::Replanning)
            && !before.draft
            && now >= before.ends_at()
            && !matches!(setting.info().changes, Changes::Always | Changes::OnlyLonger)
    }

    fn rejection(self, setting: Setting, Idle { why, blocked_by }: &Idle) -> Invalid {
        let expires_first = setting == Setting::ClosesAt && self.end_of_wins(self.spec) < self.spec.ends_at();
        let obstacle = if expires_first { Obstacle::ExpiresFirst } else { Obstacle::NoEffect };

        let name = setting.name();
        let invalid = Invalid::new(name, format!("changing {name} would not help, because {why}"));
        Invalid { obstacle: Some(obstacle), blocked_by: *blocked_by, ..invalid }
    }

    /// `Some` if the new value of this setting changes nothing for customers.
    fn why_idle(self, setting: Setting) -> Option<Idle> {
        match setting {
            Setting::ClosesAt => self.why_closing_is_idle(),
            Setting::ChoiceTimes => self.why_times_are_idle(),
            Setting::Rounds | Setting::Choices | Setting::Limits => self.why_allotment_is_idle(setting),
            Setting::Waitlist if self.is_over() && self.spec.waitlist > self.before.waitlist => {
                Some(self.why_over())
            }
            _ => self.why_coupon_setting_is_idle(setting),
        }
    }

    fn why_allotment_is_idle(self, setting: Setting) -> Option<Idle> {
        // The log rejects it with a better reason, or it changes a part that nobody has claimed.
        if Commitment::whole(self.before, self.now).broken_by(self.spec).is_some() {
            return None;
        }
        if self.is_over() {
            return Some(self.why_over());
        }

        match setting {
            Setting::Rounds if self.has_idle_rounds() => Some(match self.early_end() {
                Some(end) => {
                    let time = Time(self.end_of_wins(self.spec));
                    let why =
                        format!("the new or moved rounds come after {}, {time}. Change that too", end.name());
                    Idle::blocked_by(end, why)
                }
                None => Idle::because("the rounds that are to come have these times already"),
            }),
            Setting::Choices => self.why_value_is_idle(),
            Setting::Limits if self.has_idle_limits() => {
                Some(Idle::because("the rounds that are to come have these limits already"))
            }
            _ => None,
        }
    }

    /// Explains why the change of a setting would have no effect, for the settings about the expiry, the use
    /// and the cancellation of coupons. Returns `None` if it has an effect.
    fn why_coupon_setting_is_idle(self, setting: Setting) -> Option<Idle> {
        let Changed { spec, before, now } = self;
        let has_later_end = spec.validity.until > before.validity.until;

        let idle = match setting {
            Setting::ValidUntil if has_later_end && self.keeps_coupon_ends() => Idle::blocked_by(
                Setting::ValidDays,
                "valid_days makes every coupon expire earlier. Change it too",
            ),
            Setting::ValidUntil
                if has_later_end && spec.allotment.span().valid_until <= before.validity.until =>
            {
                Idle::blocked_by(
                    Setting::ChoiceTimes,
                    "choice_times makes every coupon expire earlier. Change it too",
                )
            }
            Setting::ValidDays if self.keeps_coupon_ends() => {
                // Advise a later `valid_until` only for more days. After the first win, the log rejects new
                // or fewer days even together with a later `valid_until`.
                if setting.is_less(&spec.values()[&setting], &before.values()[&setting]) {
                    Idle::because("valid_until makes every coupon expire earlier")
                } else {
                    Idle::blocked_by(
                        Setting::ValidUntil,
                        "valid_until makes every coupon expire earlier. Change it too",
                    )
                }
            }

            Setting::RemindDays if spec.validity.remind_days > 0 && now >= self.last_coupon_end() => {
                Idle::because("all coupons have expired")
            }
            Setting::MaxRedemptions if now >= self.last_coupon_end() => {
                Idle::because("all coupons have expired")
            }

            Setting::CancelUntil
                if spec.service_cancels && before.service_cancels && self.extends_cancelling() =>
            {
                Idle::blocked_by(
                    Setting::ServiceCancels,
                    "with service_cancels, customers can never cancel a coupon. Change it too",
                )
            }
            Setting::ServiceCancels
                if !spec.service_cancels && now >= spec.cancel_until.max(before.cancel_until) =>
            {
                Idle::blocked_by(Setting::CancelUntil, "cancel_until has passed. Change it too")
            }
            _ => return None,
        };
        Some(idle)
    }

    fn why_over(self) -> Idle {
        match self.early_end() {
            Some(end) => Idle::blocked_by(end, format!("nobody can win any more. Change {} too", end.name())),
            None => Idle::because("nobody can win any more"),
        }
    }

    /// The setting that ends the wins before the last round does.
    fn early_end(self) -> Option<Setting> {
        let spec = self.spec;
        let end = self.end_of_wins(spec);
        if end == Timestamp::NEVER || end == spec.round_end(spec.round_count()) {
            return None;
        }
        Some(if end == spec.closes_at { Setting::ClosesAt } else { Setting::ValidUntil })
    }

    fn is_over(self) -> bool {
        self.openings(self.spec).next().is_none()
    }

    fn is_running(self) -> bool {
        self.before.has_begun(self.now) && self.spec.has_begun(self.now)
    }

    /// First time at which no claim can win.
    fn end_of_wins(self, spec: &CampaignSpec) -> Timestamp {
        if self.is_running() { spec.ends_at().min(spec.validity.until) } else { spec.ends_at() }
    }

    /// The rounds in which a claim can still win.
    fn remaining_rounds(self, spec: &CampaignSpec) -> RangeInclusive<u32> {
        spec.round_to_claim(self.now)..=spec.round_at(Timestamp(self.end_of_wins(spec).0 - 1))
    }

    /// The times in which a claim can still win.
    fn openings(self, spec: &CampaignSpec) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        let end = self.end_of_wins(spec);
        let times = move |round| (spec.round_start(round).max(self.now), spec.round_end(round).min(end));
        self.remaining_rounds(spec).map(times).filter(|(start, end)| start < end)
    }

    fn why_closing_is_idle(self) -> Option<Idle> {
        let Changed { spec, before, .. } = self;
        let end = self.end_of_wins(spec);
        let is_later = spec.closes_at > before.closes_at;
        let is_between_rounds =
            is_later && self.is_running() && self.openings(spec).eq(self.openings(before));
        let is_after_end = end < spec.closes_at && end == self.end_of_wins(before);
        if !(is_after_end || is_between_rounds)
            || spec.closes_at == Timestamp::NEVER
            || spec.allotment != before.allotment
        {
            return None;
        }

        Some(match end {
            _ if spec.closes_at <= self.now => Idle::because("that time has passed"),
            _ if end == spec.closes_at => Idle::because("no round is open in the time that it adds"),
            _ if end == spec.ends_at() => Idle::blocked_by(
                Setting::Rounds,
                format!("the last round ends at {}. A longer campaign needs more rounds", Time(end)),
            ),
            _ => Idle::blocked_by(
                Setting::ValidUntil,
                format!("the coupons expire at {}. Change valid_until too", Time(end)),
            ),
        })
    }

    fn why_times_are_idle(self) -> Option<Idle> {
        let Changed { spec, before, .. } = self;
        spec.allotment.timed_values().find_map(|(name, value, new)| {
            let old = before.allotment.times_of_value(name, value)?;
            let is_idle = |cap, old, new| cap <= old && old < new && new != Timestamp::NEVER;
            let cap = if is_idle(spec.validity.until, old.valid_until, new.valid_until) {
                Setting::ValidUntil
            } else if is_idle(spec.closes_at, old.closes_at, new.closes_at) {
                Setting::ClosesAt
            } else {
                return None;
            };
            let why = format!(
                "the campaign's {} is earlier than that of {name} {value:?}. Change it too",
                cap.name()
            );
            Some(Idle::blocked_by(cap, why))
        })
    }

    fn has_idle_rounds(self) -> bool {
        let Changed { spec, before, .. } = self;
        let [count, earlier] = [spec, before].map(|spec| spec.allotment.rounds().map_or(0, Rounds::count));
        let rounds = self.remaining_rounds(spec);

        if count > earlier {
            return rounds.end() <= self.remaining_rounds(before).end();
        }
        // A daily schedule with the same rounds still decides which days a later extension gets.
        let [new, old] = [spec, before].map(|spec| RoundsSetting::find(&spec.values()));
        let is_only_schedule =
            new.zip(old).is_some_and(|(new, old)| new.starts == old.starts && new.daily != old.daily);
        count == earlier
            && !is_only_schedule
            && self.openings(spec).eq(self.openings(before))
            && spec.allotment.has_limits_in(&before.allotment, &rounds)
    }

    fn why_value_is_idle(self) -> Option<Idle> {
        let new = &self.spec.allotment;
        let old = &self.before.allotment;
        new.choices().zip(old.choices()).enumerate().find_map(|(index, (axis, earlier))| {
            let mut added =
                (0..).zip(axis.parts()).filter(|(_, (value, _))| earlier.index_of(value).is_none());
            let (_, (value, _)) = added
                .find(|(value, _)| !new.allows_value(index, *value, self.remaining_rounds(self.spec)))?;
            let why = format!(
                "a limit gives the {} {value:?} no coupons. Name it in the max of limits",
                axis.name()
            );
            Some(Idle::blocked_by(Setting::Limits, why))
        })
    }

    /// New values and new rounds can need new limits that change nothing for the others.
    fn has_idle_limits(self) -> bool {
        let Changed { spec, before, .. } = self;
        let new = spec.values();
        let old = before.values();
        [Setting::Choices, Setting::Rounds].iter().all(|setting| new.get(setting) == old.get(setting))
            && spec.allotment.has_limits_in(&before.allotment, &self.remaining_rounds(spec))
    }

    /// Later wins end later, so the first and the last one tell whether any end moves.
    fn keeps_coupon_ends(self) -> bool {
        let Changed { spec, before, .. } = self;
        let first = spec.round_start(spec.allotment.rounds().map_or(0, |_| 1));
        [first, self.time_of_last_win()]
            .into_iter()
            .all(|at| spec.coupon_end(0, at) == before.coupon_end(0, at))
    }

    fn time_of_last_win(self) -> Timestamp {
        let last_round = *self.remaining_rounds(self.spec).end();
        Timestamp(self.end_of_wins(self.spec).min(self.spec.round_end(last_round)).0 - 1)
    }

    fn last_coupon_end(self) -> Timestamp {
        // A waitlist can win after the closing, and a queue can admit after it.
        let at = if self.spec.waitlist > 0 || self.spec.pace_per_minute.is_some() {
            self.now
        } else {
            self.time_of_last_win()
        };
        self.spec.coupon_end(*self.remaining_rounds(self.spec).end(), at.max(self.time_of_last_win()))
    }

    fn extends_cancelling(self) -> bool {
        self.spec.cancel_until != Timestamp::NEVER && self.spec.cancel_until > self.now
    }
}
