//! The types of the fields of a definition, and how their settings make them.

use alloc::{boxed::Box, sync::Arc};

use super::info::Value;
use crate::{Allotment, Pattern, SpecError, Timestamp, Zone, ids::DAY_MS};

/// A field that `N` settings make.
pub(super) trait Field<const N: usize>: Sized {
    /// Panics if a value is not of the kind of its setting.
    fn from_values(values: [Option<Value>; N]) -> Result<Self, SpecError>;
    fn to_values(&self) -> [Option<Value>; N];
}

/// Implements [`Field`] for a type that is the value of one setting.
macro_rules! plain_field {
    ($type:ty, $variant:ident, $to_value:expr) => {
        impl Field<1> for $type {
            fn from_values([value]: [Option<Value>; 1]) -> Result<$type, SpecError> {
                let Some(Value::$variant(value)) = value else {
                    panic!("{value:?} does not fit its setting")
                };
                Ok(<$type>::try_from(value).expect("the kind of the setting limits its bits"))
            }

            fn to_values(&self) -> [Option<Value>; 1] {
                [Some($to_value(self.clone()))]
            }
        }
    };
}

plain_field!(bool, Flag, Value::Flag);
plain_field!(u32, Number, |number: u32| Value::Number(number.into()));
plain_field!(u64, Number, Value::Number);
plain_field!(Timestamp, Time, Value::Time);
plain_field!(Box<str>, Text, Value::text);

/// Implements [`Field`] for a number whose `None` is unlimited.
macro_rules! unlimited_field {
    ($type:ty) => {
        impl Field<1> for Option<$type> {
            fn from_values([value]: [Option<Value>; 1]) -> Result<Option<$type>, SpecError> {
                optional(value.filter(|value| *value != Value::UNLIMITED))
            }

            fn to_values(&self) -> [Option<Value>; 1] {
                self.map_or([Some(Value::UNLIMITED)], |number| number.to_values())
            }
        }
    };
}

unlimited_field!(u32);
unlimited_field!(u64);

impl Field<1> for Option<bool> {
    fn from_values([flag]: [Option<Value>; 1]) -> Result<Option<bool>, SpecError> {
        optional(flag)
    }

    fn to_values(&self) -> [Option<Value>; 1] {
        [self.map(Value::Flag)]
    }
}

/// Reads a setting that has a value.
pub(super) fn plain<T: Field<1>>(value: Option<Value>) -> Result<T, SpecError> {
    T::from_values([value])
}

/// Reads a setting that can be unset.
pub(super) fn optional<T: Field<1>>(value: Option<Value>) -> Result<Option<T>, SpecError> {
    value.map(|value| plain(Some(value))).transpose()
}

/// Source of a campaign's coupon codes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CodeSource {
    /// Codes are generated from the rank in this pattern (a keyed permutation, so no two ranks share a code).
    Pattern(Pattern),
    /// Codes come from the imported list in the topic `dibs.codes`, one per rank.
    Imported,
}

impl Field<2> for CodeSource {
    fn from_values([pattern, is_imported]: [Option<Value>; 2]) -> Result<CodeSource, SpecError> {
        match (optional::<Box<str>>(pattern)?, plain(is_imported)?) {
            (None, true) => Ok(CodeSource::Imported),
            (None, false) => Ok(CodeSource::Pattern(Pattern::default())),
            (Some(pattern), false) => Ok(CodeSource::Pattern(Pattern::new(&pattern)?)),
            (Some(_), true) => Err(SpecError::Combination {
                field: "code_pattern",
                problem: "and imported_codes exclude each other",
            }),
        }
    }

    fn to_values(&self) -> [Option<Value>; 2] {
        match self {
            CodeSource::Pattern(pattern) => [Some(Value::text(pattern.as_str())), Some(Value::Flag(false))],
            CodeSource::Imported => [None, Some(Value::Flag(true))],
        }
    }
}

/// How long the coupons of a campaign can be redeemed. If both ends are set, the earlier one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// First time at which no coupon can be redeemed any more. [`Timestamp::NEVER`] if there is none.
    pub until: Timestamp,
    /// Days after the win, or after its admission if it was queued: local days with a zone, and else of 24
    /// hours each. 0 if they do not matter.
    pub days: u32,
    /// Days before the expiry of a coupon at which an event reminds of it. 0 if none does.
    pub remind_days: u32,
}

impl Validity {
    /// First time at which a coupon won at this time can no longer be redeemed. [`Timestamp::NEVER`] if it
    /// always can.
    pub fn end(&self, won_at: Timestamp, zone: Option<&Zone>) -> Timestamp {
        match zone {
            _ if self.days == 0 || won_at == Timestamp::NEVER => self.until,
            None => self.until.min(won_at.plus_days(self.days)),
            Some(zone) => self.until.min(zone.end_of_days(won_at, self.days)),
        }
    }

    /// Whether coupons expire.
    pub fn has_end(&self) -> bool {
        self.days > 0 || self.until != Timestamp::NEVER
    }

    /// When an event reminds of a coupon won at this time. [`Timestamp::NEVER`] if none does, and if it would
    /// come with the coupon. Then no later coupon has one either.
    pub fn reminder(&self, won_at: Timestamp, zone: Option<&Zone>) -> Timestamp {
        // A local day can have 25 hours, which must not give a reminder to the first wins of that day alone.
        if self.days > 0 && self.remind_days >= self.days {
            return Timestamp::NEVER;
        }
        let end = self.end(won_at, zone);
        let reminder = Timestamp(end.0 - i64::from(self.remind_days) * DAY_MS);
        if self.remind_days == 0 || end == Timestamp::NEVER || reminder <= won_at && end == self.until {
            return Timestamp::NEVER;
        }
        reminder.max(won_at)
    }
}

impl Field<3> for Validity {
    fn from_values([until, days, remind_days]: [Option<Value>; 3]) -> Result<Validity, SpecError> {
        Ok(Validity { until: plain(until)?, days: plain(days)?, remind_days: plain(remind_days)? })
    }

    fn to_values(&self) -> [Option<Value>; 3] {
        let Validity { until, days, remind_days } = *self;
        [Value::Time(until), Value::Number(days.into()), Value::Number(remind_days.into())].map(Some)
    }
}

impl Field<1> for Option<Zone> {
    fn from_values([text]: [Option<Value>; 1]) -> Result<Self, SpecError> {
        let invalid =
            SpecError::Combination { field: "valid_zone", problem: "must have a name and its offsets" };
        let text = Some(plain::<Box<str>>(text)?).filter(|text| !text.is_empty());
        text.map(|text| Zone::parse(&text).ok_or(invalid)).transpose()
    }

    fn to_values(&self) -> [Option<Value>; 1] {
        [Some(Value::text(self.as_ref().map_or("", Zone::text)))]
    }
}

impl Field<6> for Arc<Allotment> {
    fn from_values(
        [rounds, choices, limits, max_quantity, require, times]: [Option<Value>; 6],
    ) -> Result<Self, SpecError> {
        let texts = [plain(rounds)?, plain(choices)?, plain(limits)?, plain(require)?, plain(times)?];
        Ok(Arc::new(Allotment::new(texts, plain(max_quantity)?)?))
    }

    fn to_values(&self) -> [Option<Value>; 6] {
        let [rounds, choices, limits, require, times] = self.texts().map(Value::text);
        [rounds, choices, limits, Value::Number(self.max_quantity().into()), require, times].map(Some)
    }
}

/// What becomes of a coupon that expires unused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnusedCoupons {
    /// It keeps its units.
    Keep,
    /// Its units can be won again, also by its owner.
    Return,
    /// Its units can be won again, but still count towards the limits of its owner.
    Forfeit,
}

impl UnusedCoupons {
    const ALL: [UnusedCoupons; 3] = [UnusedCoupons::Keep, UnusedCoupons::Return, UnusedCoupons::Forfeit];
    pub(super) const NAMES: [&str; 3] = ["keep", "return", "forfeit"];
}

impl Field<1> for UnusedCoupons {
    fn from_values([name]: [Option<Value>; 1]) -> Result<Self, SpecError> {
        let name: Box<str> = plain(name)?;
        let index = UnusedCoupons::NAMES.iter().position(|known| **known == *name);
        let problem = "must be keep, return or forfeit";
        index
            .map(|i| UnusedCoupons::ALL[i])
            .ok_or(SpecError::Combination { field: "unused_coupons", problem })
    }

    fn to_values(&self) -> [Option<Value>; 1] {
        [Some(Value::text(UnusedCoupons::NAMES[*self as usize]))]
    }
}
