//! The first moments of a campaign: who claimed when, and who won.

use crate::record::{Gap, PressRecord};

/// Width of a step of [`Opening::crowd`], in milliseconds.
pub const STEP_MS: i64 = 10;
/// Number of steps: ten seconds.
const STEPS: usize = 1_000;
/// Largest number of first attempts.
const MAX_PRESSES: usize = 1_500;
/// How long after an attempt its record can still arrive, in µs.
const SETTLED_US: i64 = 5_000_000;

/// What the records tell about an opening so far.
#[derive(Clone, Debug)]
pub struct Opening {
    /// When the campaign opened, in µs since the epoch. All other times are relative to it.
    pub opened_at_us: i64,
    /// Since when the records are complete. `None` if there is no record.
    pub recorded_from_us: Option<i64>,
    /// Until when the records of this process are complete, in µs since the epoch. A win is recorded some
    /// time after its attempt.
    pub recorded_until_us: i64,
    /// How many people one of the first attempts stands for.
    pub each: u64,
    /// The first attempts, about 1.3 times as many as coupons.
    pub presses: Vec<FirstPress>,
    /// Number of people who pressed in each step.
    pub crowd: Vec<u32>,
    /// The latest attempt that has won.
    pub last_win: Option<LastCoupon>,
    /// Number of first attempts to keep.
    wanted: usize,
}

/// One of the first attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FirstPress {
    /// Microseconds after the opening.
    pub after_us: i64,
    /// Place in the line.
    pub number: u64,
    /// Whether the attempt won.
    pub verdict: &'static str,
}

/// The attempt that got the last coupon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastCoupon {
    /// Microseconds after the opening.
    pub after_us: i64,
    /// Place in the line.
    pub number: u64,
}

impl Opening {
    pub(crate) fn new(opened_at_us: i64, stock: u64) -> Opening {
        let people = stock.saturating_mul(13).div_ceil(10);
        let mut each = 1;
        while people.div_ceil(each) > MAX_PRESSES as u64 {
            each *= 10;
        }
        Opening {
            opened_at_us,
            recorded_from_us: None,
            recorded_until_us: 0,
            each,
            presses: Vec::new(),
            crowd: vec![0; STEPS],
            last_win: None,
            wanted: people.div_ceil(each) as usize,
        }
    }

    /// Numbers the attempts by their arrival. Needed if several nodes have numbered their own attempts.
    pub(crate) fn renumber(&mut self) {
        let number = |index: usize| index as u64 * self.each + 1;
        for (index, press) in self.presses.iter_mut().enumerate() {
            press.number = number(index);
        }
        if let Some(last) = &mut self.last_win {
            let earlier = self.presses.partition_point(|press| press.after_us < last.after_us);
            last.number = number(earlier);
        }
    }

    /// Whether later records change nothing, as long as the campaign stays sold out since this time.
    pub(crate) fn is_final(&self, sold_out_at_us: i64) -> bool {
        self.recorded_until_us
            > sold_out_at_us.max(self.opened_at_us + STEPS as i64 * STEP_MS * 1_000) + SETTLED_US
    }

    /// Adds a recorded attempt to the histogram of the crowd, and to the sample of the first attempts.
    pub(crate) fn add(&mut self, press: &PressRecord<'_>) {
        // Only first attempts with a place in the line count. A record with a higher count repeats one that
        // was added already.
        let (Some(number), 1) = (press.number, press.count) else { return };

        // An attempt that arrived just before the opening was decided after it.
        let after_us = (press.at_us - self.opened_at_us).max(0);
        if let Some(step) = self.crowd.get_mut((after_us / 1_000 / STEP_MS) as usize) {
            *step += 1;
        }

        let verdict = match &*press.verdict {
            "won" => "won",
            "waitlisted" => "waitlisted",
            _ => "sold_out",
        };
        if verdict == "won" && self.last_win.is_none_or(|last| after_us >= last.after_us) {
            self.last_win = Some(LastCoupon { after_us, number });
        }

        // In a large campaign, the sample has only one of every `each` attempts.
        if (number - 1).is_multiple_of(self.each) {
            let press = FirstPress { after_us, number, verdict };
            let place = self.presses.partition_point(|other| *other <= press);
            if place < self.wanted {
                self.presses.insert(place, press);
                self.presses.truncate(self.wanted);
            }
        }
    }

    /// Records that attempts may be missing. Gaps after the opening's first moments do not matter.
    pub(crate) fn add_gap(&mut self, gap: Gap) {
        let end = self.opened_at_us + STEPS as i64 * STEP_MS * 1_000;
        let complete_from = if gap.missing_from_us < end { gap.missing_until_us } else { self.opened_at_us };
        let complete_from = complete_from.max(self.opened_at_us);
        self.recorded_from_us =
            Some(self.recorded_from_us.map_or(complete_from, |from| from.max(complete_from)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPENED: i64 = 1_000_000_000;

    fn press(number: u64, after_us: i64, verdict: &'static str) -> PressRecord<'static> {
        PressRecord {
            limit_of_others: None,
            choice: dibs_model::Keys::new(),
            full_limit: None,
            fact: None,
            user: number.to_string().into(),
            verdict: verdict.into(),
            at_us: OPENED + after_us,
            number: Some(number),
            count: 1,
            last_at_us: None,
        }
    }

    #[test]
    fn an_opening_shows_the_first_presses_in_order_and_the_last_coupon() {
        let mut opening = Opening::new(OPENED, 10);
        assert_eq!((opening.each, opening.wanted), (1, 13));
        for number in (1..=10).rev() {
            opening.add(&press(number, number as i64 * 1_000 - 1_500, "won"));
        }
        for number in 11..=20 {
            opening.add(&press(number, 20_000, "sold_out"));
        }
        // A repetition.
        opening.add(&PressRecord { count: 5, ..press(11, 20_000, "sold_out") });
        assert_eq!(opening.last_win, Some(LastCoupon { after_us: 8_500, number: 10 }));
        let numbers: Vec<u64> = opening.presses.iter().map(|press| press.number).collect();
        assert_eq!(numbers, (1..=13).collect::<Vec<_>>());
        assert_eq!(opening.presses[0], FirstPress { after_us: 0, number: 1, verdict: "won" });
        assert_eq!((opening.crowd[0], opening.crowd[2], opening.crowd.iter().sum::<u32>()), (10, 10, 20));
    }

    #[test]
    fn one_entry_stands_for_many_people_if_there_are_many_coupons() {
        let mut opening = Opening::new(OPENED, 100_000);
        assert_eq!(opening.each, 100);
        for number in 1..=200_000 {
            opening.add(&press(number, number as i64, "won"));
        }
        assert_eq!(opening.presses.len(), 1_300);
        assert_eq!(opening.presses.last().unwrap().number, 129_901);
    }

    #[test]
    fn an_opening_is_recorded_from_the_end_of_the_last_gap_in_it() {
        let mut opening = Opening::new(OPENED, 1);
        let gap =
            |from: i64, until: i64| Gap { missing_from_us: OPENED + from, missing_until_us: OPENED + until };
        opening.add_gap(gap(-9, -1));
        assert_eq!(opening.recorded_from_us, Some(OPENED));
        opening.add_gap(gap(5, 7));
        opening.add_gap(gap(60_000_000, 61_000_000));
        assert_eq!(opening.recorded_from_us, Some(OPENED + 7));
    }
}
