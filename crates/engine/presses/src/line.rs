//! Numbers the attempts of each campaign, and counts repeated ones instead of listing them.

use std::{collections::HashMap, hash::BuildHasher};

use foldhash::quality::RandomState;

use crate::{
    record::{PressRecord, TOO_LATE},
    recorder::Press,
};

/// Number of latest answers whose repetitions are recognised. A user who keeps retrying stays among them.
const REMEMBERED: usize = 65_536;

/// Verdicts of attempts that were in line for a coupon.
pub(crate) const IN_LINE: [&str; 3] = ["won", "waitlisted", TOO_LATE];

/// The attempts of all campaigns, in the order of their arrival.
#[derive(Default)]
pub(crate) struct Line {
    /// Last number of each campaign.
    numbers: HashMap<Box<str>, u64>,
    /// The latest answers by the hash of campaign, user, verdict and rank. When the map is full, it becomes
    /// `older`.
    answers: HashMap<u64, Answer, RandomState>,
    older: HashMap<u64, Answer, RandomState>,
    /// Answers that were repeated since the last [`Line::take_repeated`].
    repeated: HashMap<u64, Press, RandomState>,
    hasher: RandomState,
}

#[derive(Clone, Copy)]
struct Answer {
    at_us: i64,
    number: Option<u64>,
    count: u64,
    last_at_us: i64,
}

impl Line {
    /// Continues after these numbers.
    pub(crate) fn new(numbers: HashMap<Box<str>, u64>) -> Line {
        Line { numbers, ..Line::default() }
    }

    /// Adds an attempt. Returns its record, unless the user has had this answer already. Two attempts can get
    /// the same win: the second one arrives before the first one is answered.
    pub(crate) fn add<'p>(&mut self, press: &'p Press) -> Option<PressRecord<'p>> {
        // A bot that tries each store must not fill the disk, so the choice is that of the first attempt.
        let hash = self.hasher.hash_one((&press.campaign, &press.user, press.answer, &press.fact));
        if self.is_repeated(hash, press) {
            return None;
        }
        let number = IN_LINE.contains(&press.answer.verdict).then(|| self.next_number(&press.campaign));
        let answer = Answer { at_us: press.at_us, number, count: 1, last_at_us: press.at_us };
        self.answers.insert(hash, answer);
        Some(press.record(number))
    }

    fn next_number(&mut self, campaign: &str) -> u64 {
        let number = match self.numbers.get_mut(campaign) {
            Some(number) => number,
            None => self.numbers.entry(campaign.into()).or_default(),
        };
        *number += 1;
        *number
    }

    /// Counts the attempt if the user has had this answer already.
    fn is_repeated(&mut self, hash: u64, press: &Press) -> bool {
        if let Some(answer) = self.older.remove(&hash) {
            self.answers.insert(hash, answer);
        }
        let Some(answer) = self.answers.get_mut(&hash) else { return false };
        answer.count += 1;
        answer.last_at_us = answer.last_at_us.max(press.at_us);
        self.repeated.entry(hash).or_insert_with(|| press.clone());
        true
    }

    /// Whether the repeated attempts should be taken, because there is no room for more.
    pub(crate) fn is_full(&self) -> bool {
        self.answers.len() >= REMEMBERED
    }

    /// Returns the attempts that were repeated, with their campaigns and new counts. Makes room for others.
    pub(crate) fn take_repeated(&mut self) -> Vec<(Box<str>, PressRecord<'static>)> {
        let answers = &self.answers;
        let record = |(hash, press): (u64, Press)| {
            let answer = answers[&hash];
            let first = PressRecord { at_us: answer.at_us, ..press.record(answer.number).into_owned() };
            let record = PressRecord { count: answer.count, last_at_us: Some(answer.last_at_us), ..first };
            (press.campaign, record)
        };
        let repeated = self.repeated.drain().map(record).collect();
        if self.is_full() {
            std::mem::swap(&mut self.older, &mut self.answers);
            self.answers.clear();
        }
        repeated
    }

    /// The last number of each campaign.
    pub(crate) fn numbers(&self) -> &HashMap<Box<str>, u64> {
        &self.numbers
    }
}

#[cfg(test)]
mod tests {
    use dibs_model::Keys;

    use super::*;
    use crate::PressAnswer;

    fn press(user: &str, at_us: i64, verdict: &'static str) -> Press {
        let answer = PressAnswer { verdict, ..PressAnswer::default() };
        Press { at_us, answer, campaign: "c".into(), user: user.into(), choice: Keys::new(), fact: None }
    }

    /// Returns the records of repeated attempts.
    fn repeated(line: &mut Line) -> Vec<PressRecord<'static>> {
        line.take_repeated().into_iter().map(|(_, record)| record).collect()
    }

    #[test]
    fn repeated_presses_are_counted_and_keep_their_place() {
        let mut line = Line::new(HashMap::from([("c".into(), 41)]));
        assert_eq!(line.add(&press("early", 1, "not_open")).unwrap().number, None);
        assert_eq!(line.add(&press("ann", 2, "won")).unwrap().number, Some(42));
        assert_eq!(line.add(&press("bob", 3, "sold_out")).unwrap().number, Some(43));
        for at in 4..1_000 {
            assert_eq!(line.add(&press("bob", at, "sold_out")), None);
        }
        // Each win counts once, and another verdict is another entry.
        let mut second = press("ann", 1_000, "won");
        second.answer.rank = 2;
        assert_eq!(line.add(&second).unwrap().number, Some(44));
        assert_eq!(line.add(&second), None);
        assert_eq!(line.add(&press("bob", 1_001, "closed")).unwrap().number, None);
        let of_bob = |count, last_at_us| PressRecord {
            user: "bob".into(),
            verdict: "sold_out".into(),
            at_us: 3,
            number: Some(43),
            count,
            last_at_us: Some(last_at_us),
            ..PressRecord::default()
        };
        let found = repeated(&mut line);
        assert_eq!(found.len(), 2);
        assert!(found.contains(&of_bob(997, 999)), "{found:?}");
        assert_eq!(repeated(&mut line), []);
        assert_eq!(line.add(&press("bob", 1_002, "sold_out")), None);
        assert_eq!(repeated(&mut line), [of_bob(998, 1_002)]);
    }

    #[test]
    fn memory_is_bounded_and_a_user_who_goes_on_stays_known() {
        let mut line = Line::default();
        line.add(&press("macro", 0, "sold_out"));
        for number in 0..REMEMBERED * 5 {
            line.add(&press(&number.to_string(), 1, "sold_out"));
            if number % 1_000 == 0 {
                assert_eq!(line.add(&press("macro", 2, "sold_out")), None);
            }
            if line.is_full() {
                line.take_repeated();
            }
        }
        assert!(line.answers.len() + line.older.len() <= 2 * REMEMBERED && line.repeated.len() <= REMEMBERED);
    }
}
