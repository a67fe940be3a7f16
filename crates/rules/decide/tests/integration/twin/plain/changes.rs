//! `change` in the twin, without the table of settings.

use dibs_decide::Event;
use dibs_model::{
    CampaignSpec, CodeSource, IntakeFormat, IntakeTopic, Pattern, Setting, SpecChange, Timestamp, Verdict,
    campaign::Value,
};

use super::Twin;

impl Twin {
    pub(super) fn change(&mut self, spec: CampaignSpec, change: &SpecChange, key: &str) -> Verdict {
        if !key.is_empty() && self.changes.iter().any(|k| k == key) {
            return Verdict::Done;
        }
        let mut changed = spec.clone();
        let limits: Vec<_> = change.values().iter().map(|(s, value)| set(&mut changed, *s, value)).collect();
        if (self.closed || spec.rules < 9 && self.is_over())
            && limits.iter().any(|limit| *limit != Limit::None)
        {
            return Verdict::Closed;
        }
        let has_new_limit = change.has(Setting::PerUserLimit) || change.has(Setting::ClaimAgainAfterCancel);
        if self.is_result_fixed()
            && (change.has(Setting::Waitlist)
                || spec.rules >= 9 && has_new_limit
                || spec.rules >= 10 && change.has(Setting::Stock))
        {
            return Verdict::DrawPending;
        }
        let taken = if self.is_running(&spec) {
            self.stock - self.free()
        } else {
            self.stock.min(self.live() + self.spent())
        };
        let oversells = change.has(Setting::Stock) && changed.total() < taken;
        let rereads_claims =
            changed.intake != spec.intake && !(self.wins.is_empty() && self.waitlist.is_empty());
        let is_invalid = changed.check().is_err()
            || change.has(Setting::CodePattern) && changed.codes == CodeSource::Imported;
        if oversells || rereads_claims || is_invalid || self.is_too_late(&spec, &changed, change, &limits) {
            return Verdict::Conflict;
        }
        let stock = if change.has(Setting::Stock) { changed.total() } else { self.stock };
        if stock > self.stock && self.is_running(&spec) && self.now >= changed.closes_at.0 {
            return Verdict::Closed;
        }
        if changed.codes != spec.codes
            && matches!(&changed.codes, CodeSource::Pattern(pattern) if pattern.check_stock(stock).is_err())
        {
            return Verdict::StockLimit;
        }
        self.changes.push(key.into());
        if (&changed, stock) != (&spec, self.stock) {
            self.events.push(Event::Campaign);
        }
        if changed.validity != spec.validity {
            self.wins.iter_mut().for_each(|win| win.is_reminded = false);
        }
        for opening in self.wins.iter_mut().filter_map(|win| win.opening.as_mut()) {
            *opening = changed.opens_at.0.max(*opening);
        }
        let reopens = self.is_after_closing_time() && self.now < changed.closes_at.0;
        self.opened &= !reopens || spec.rules < 10;
        self.ended &= !changed.draft && self.now >= changed.closes_at.0;
        self.opened &= !changed.draft && self.now >= changed.opens_at.0;
        let is_changed = (&changed, stock) != (&spec, self.stock);
        let old_draw = (spec.draw_end(0).map(|_| self.draw_end()), spec.draw_beacon);
        self.set_stock(stock);
        self.created_as.truncate(1);
        self.created_as.push(changed.clone());
        self.spec = Some(changed.clone());
        if (changed.draw_end(0).map(|_| self.draw_end()), changed.draw_beacon) != old_draw {
            (self.seed, self.late_start) = (None, None);
            self.wins_before_draw = self.in_order(None).len();
        }
        if is_changed && self.reopens_at.is_some_and(|at| self.now < at) {
            self.follow_pause();
        }
        self.serve_waitlist();
        Verdict::Done
    }

    fn is_running(&self, spec: &CampaignSpec) -> bool {
        !spec.draft
            && self.now >= spec.opens_at.0
            && (!self.wins.is_empty() || self.has_had_waitlist || self.waits)
    }

    fn breaks_limit(&self, spec: &CampaignSpec, changed: &CampaignSpec) -> bool {
        let is_lower = changed.per_user_limit < spec.per_user_limit;
        if spec.rules < 10 || self.waits || self.wins.iter().any(|win| win.ordinal == 0 || win.is_recovered) {
            return is_lower || spec.claim_again_after_cancel && !changed.claim_again_after_cancel;
        }
        self.wins.iter().any(|win| {
            let waiting = self.waitlist.iter().filter(|(user, ..)| *user == win.user).count();
            let [before, after] = [spec, changed].map(|spec| {
                waiting
                    + self
                        .in_order(Some(&win.user))
                        .into_iter()
                        .filter(|i| self.counts_for_owner(spec, *i))
                        .count()
            });
            let live =
                waiting + self.wins.iter().filter(|own| own.user == win.user && own.status.is_live()).count();
            let max = changed.per_user_limit as usize;
            is_lower && live > max || after > before.max(max)
        })
    }

    fn is_too_late(
        &self,
        spec: &CampaignSpec,
        changed: &CampaignSpec,
        change: &SpecChange,
        limits: &[Limit],
    ) -> bool {
        let days = |spec: &CampaignSpec| if spec.validity.days == 0 { u32::MAX } else { spec.validity.days };
        let loses_data = spec.data.split(['{', ',', '}']).any(|member| !changed.data.contains(member));
        let is_shorter =
            changed.validity.until < spec.validity.until || days(changed) < days(spec) || loses_data;
        let has_begun = !spec.draft && self.now >= spec.opens_at.0;
        let has = |settings: &[Setting]| settings.iter().any(|setting| change.has(*setting));
        let has_new_codes = has(&[Setting::CodePattern, Setting::ImportedCodes]);
        if spec.rules < 9 {
            return has_begun
                && (is_shorter || limits.contains(&Limit::BeforeClaims) || limits.contains(&Limit::Higher))
                || has_new_codes
                || has(&[Setting::ClaimAgainAfterCancel, Setting::DrawBeacon, Setting::ServiceConfirms])
                || spec.intake.is_some() && changed.opens_at != spec.opens_at
                || changed.intake != spec.intake && (spec.rules < 8 || spec.intake.is_none());
        }
        if self.is_running(spec) {
            return is_shorter
                || limits.contains(&Limit::BeforeClaims)
                || self.breaks_limit(spec, changed)
                || changed.hold_seconds < spec.hold_seconds
                || spec.hold_seconds == 0 && change.has(Setting::HoldSeconds)
                || spec.service_confirms && !changed.service_confirms;
        }
        let live =
            |user: &str| self.wins.iter().filter(|win| win.user == user && win.status.is_live()).count();
        self.wins.iter().filter(|win| win.ordinal > 0).any(|win| {
            is_shorter
                || has_new_codes
                || change.has(Setting::PerUserLimit) && live(&win.user) > changed.per_user_limit as usize
        })
    }
}

/// When a setting can be changed.
#[derive(PartialEq)]
enum Limit {
    BeforeClaims,
    Higher,
    BeforeClose,
    None,
}

fn intake(spec: &mut CampaignSpec) -> &mut IntakeTopic {
    spec.intake.get_or_insert_with(|| IntakeTopic::new("", IntakeFormat::String))
}

/// Changes one setting, without the table of settings.
fn set(spec: &mut CampaignSpec, setting: Setting, value: &Value) -> Limit {
    let (number, time, text) = match value {
        Value::Flag(flag) => (u64::from(*flag), Timestamp(0), ""),
        Value::Number(number) => (*number, Timestamp(0), ""),
        Value::Time(time) => (0, *time, ""),
        Value::Text(text) => (0, Timestamp(0), &**text),
    };
    let ((), limit) = match setting {
        Setting::IntakeFilter | Setting::IntakeUserField if spec.intake.is_none() && text.is_empty() => {
            ((), Limit::BeforeClose)
        }
        Setting::IntakeTopic => (intake(spec).topic = text.into(), Limit::BeforeClose),
        Setting::IntakeFormat => {
            (intake(spec).format = IntakeFormat::parse(text).unwrap(), Limit::BeforeClose)
        }
        Setting::IntakeFromStart => (intake(spec).since_opening = number == 0, Limit::BeforeClose),
        Setting::IntakeFilter => (intake(spec).filter = text.into(), Limit::BeforeClose),
        Setting::IntakeUserField => (intake(spec).user_field = text.into(), Limit::BeforeClose),
        Setting::Stock if spec.rules >= 10 => (spec.stock = Some(number), Limit::BeforeClose),
        Setting::Stock => (spec.stock = Some(number), Limit::BeforeClaims),
        Setting::OpensAt => (spec.opens_at = time, Limit::BeforeClaims),
        Setting::PerUserLimit => (spec.per_user_limit = number as u32, Limit::Higher),
        Setting::HoldSeconds => (spec.hold_seconds = number as u32, Limit::Higher),
        Setting::DrawSeconds => (spec.draw_seconds = number as u32, Limit::BeforeClaims),
        Setting::Draft => (spec.draft = number == 1, Limit::BeforeClaims),
        Setting::ClosesAt => (spec.closes_at = time, Limit::BeforeClose),
        Setting::Waitlist => (spec.waitlist = number, Limit::BeforeClose),
        Setting::OfferSeconds => (spec.offer_seconds = number as u32, Limit::BeforeClose),
        Setting::PacePerMinute => {
            (spec.pace_per_minute = (*value != Value::UNLIMITED).then_some(number as u32), Limit::None)
        }
        Setting::ValidUntil => (spec.validity.until = time, Limit::None),
        Setting::ValidDays => (spec.validity.days = number as u32, Limit::None),
        Setting::RemindDays => (spec.validity.remind_days = number as u32, Limit::None),
        Setting::ServiceCancels => (spec.service_cancels = number == 1, Limit::None),
        Setting::CancelUntil => (spec.cancel_until = time, Limit::None),
        Setting::Title => (spec.title = text.into(), Limit::None),
        Setting::Data => (spec.data = text.into(), Limit::None),
        Setting::Zone => (spec.zone = text.into(), Limit::None),
        Setting::StoreChoice => (spec.store_choice = text.into(), Limit::None),
        Setting::CustomersClaim => (spec.customers_claim = Some(number == 1), Limit::None),
        Setting::Note => (spec.note = text.into(), Limit::None),
        Setting::Labels => (spec.labels = text.into(), Limit::None),
        Setting::Rounds
        | Setting::Choices
        | Setting::Limits
        | Setting::MaxQuantity
        | Setting::Require
        | Setting::ChoiceTimes
        | Setting::HoldUntil
        | Setting::HoldForRound
        | Setting::ValidForRound
        | Setting::ValidZone
        | Setting::ValidFrom
        | Setting::UnusedCoupons
        | Setting::MaxRedemptions => unreachable!("{setting:?} has a twin of its own"),
        Setting::CodePattern => {
            (spec.codes = CodeSource::Pattern(Pattern::new(text).unwrap()), Limit::BeforeClaims)
        }
        Setting::ImportedCodes if (number == 1) == (spec.codes == CodeSource::Imported) => {
            ((), Limit::BeforeClaims)
        }
        Setting::ImportedCodes if number == 1 => (spec.codes = CodeSource::Imported, Limit::BeforeClaims),
        Setting::ImportedCodes => (spec.codes = CodeSource::Pattern(Pattern::default()), Limit::BeforeClaims),
        Setting::ClaimAgainAfterCancel => (spec.claim_again_after_cancel = number == 1, Limit::Higher),
        Setting::DrawBeacon => (spec.draw_beacon = text.into(), Limit::BeforeClaims),
        Setting::ServiceConfirms if spec.rules >= 10 => (spec.service_confirms = number == 1, Limit::None),
        Setting::ServiceConfirms => (spec.service_confirms = number == 1, Limit::BeforeClaims),
    };
    limit
}
