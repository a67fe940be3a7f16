//! Compares the server's responses during the load with what it shows afterwards. A pure function without
//! I/O.

use std::collections::{BTreeMap, BTreeSet};

use crate::api::{ShownClaim, ShownWin};
use crate::gather::Evidence;
use crate::state::answer;
use crate::tally::Win;

/// Number of problems with a description. Further ones are only counted.
const MAX_DESCRIPTIONS: usize = 50;

/// Kinds of problems.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProblemKind {
    /// More wins than coupons, ranks above the stock, or a counter above its limit.
    Oversold,
    /// A rank or code of two users, or more wins of a user than allowed.
    IssuedTwice,
    /// An acknowledged win that the server does not show any more, or shows differently.
    Missing,
    /// Responses that contradict each other.
    Contradiction,
    /// A win with another choice, quantity, fact or round than its claim.
    NotAsAsked,
    /// A win of a user whose facts fail `require`.
    NotEligible,
    /// Gaps in the ranks, or ranks that do not follow the order of the claims.
    Order,
    /// Users were refused although coupons are left.
    UnderIssued,
    /// Winners were admitted faster or much slower than the pace.
    Pace,
    /// Coupons are missing in the ledger.
    Unsettled,
    /// The counts of the campaign are inconsistent.
    Accounts,
    /// Responses that do not match `docs/api.md`.
    Unexpected,
    /// Lookups that failed.
    Unverified,
}

impl ProblemKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            ProblemKind::Oversold => "oversold",
            ProblemKind::IssuedTwice => "issued_twice",
            ProblemKind::Missing => "acknowledged_but_missing",
            ProblemKind::Contradiction => "contradictory_answers",
            ProblemKind::NotAsAsked => "not_as_asked",
            ProblemKind::NotEligible => "not_eligible",
            ProblemKind::Order => "ranks_out_of_order",
            ProblemKind::UnderIssued => "under_issued",
            ProblemKind::Pace => "pace_not_kept",
            ProblemKind::Unsettled => "not_in_the_ledger",
            ProblemKind::Accounts => "accounts",
            ProblemKind::Unexpected => "unexpected_answers",
            ProblemKind::Unverified => "unverified",
        }
    }
}

/// Problems that were found.
#[derive(Default)]
pub(crate) struct Findings {
    counts: BTreeMap<ProblemKind, u64>,
    /// Descriptions of the first [`MAX_DESCRIPTIONS`] problems.
    pub(crate) problems: Vec<String>,
    /// What could not be checked, and why. Notes are not problems.
    pub(crate) notes: Vec<String>,
}

impl Findings {
    /// Adds `count` problems of one kind with a common description. Does nothing if `count` is 0.
    pub(crate) fn add(&mut self, kind: ProblemKind, count: u64, text: impl FnOnce() -> String) {
        if count == 0 {
            return;
        }
        *self.counts.entry(kind).or_default() += count;
        if self.problems.len() < MAX_DESCRIPTIONS {
            self.problems.push(format!("{}: {}", kind.name(), text()));
        }
    }

    /// Adds one problem if `is_found` holds.
    pub(crate) fn add_if(&mut self, is_found: bool, kind: ProblemKind, text: impl FnOnce() -> String) {
        self.add(kind, u64::from(is_found), text);
    }

    pub(crate) fn count(&self, kind: ProblemKind) -> u64 {
        self.counts.get(&kind).copied().unwrap_or(0)
    }

    pub(crate) fn total(&self) -> u64 {
        self.counts.values().sum()
    }

    pub(crate) fn by_kind(&self) -> BTreeMap<&'static str, u64> {
        self.counts.iter().map(|(kind, count)| (kind.name(), *count)).collect()
    }
}

/// Returns all problems in the evidence. Unless the campaign is plain, [`crate::recount`] checks limits and
/// refusals.
pub(crate) fn judge(evidence: &Evidence) -> Findings {
    let mut found = Findings::default();
    let case = Case::new(evidence, &mut found);
    if evidence.is_simple_campaign {
        case.oversold(&mut found);
    }
    case.issued_twice(&mut found);
    case.missing(&mut found);
    if evidence.is_simple_campaign {
        case.contradictions(&mut found);
    }
    case.order(&mut found);
    if evidence.is_simple_campaign {
        case.under_issued(&mut found);
    }
    case.counts(&mut found);
    for error in &evidence.lookup_errors {
        found.add(ProblemKind::Unverified, 1, || error.to_string());
    }
    found
}

/// The evidence in the form that the checks need.
struct Case<'a> {
    evidence: &'a Evidence,
    /// One entry for each win, sorted by user and rank. Includes wins of users who never received a response.
    wins: Vec<Win>,
    /// Whether unconfirmed wins expire. Their coupons go to other users, so some checks do not apply.
    wins_expire: bool,
    /// Whether the campaign had no wins before the load.
    starts_empty: bool,
}

impl<'a> Case<'a> {
    fn new(evidence: &'a Evidence, found: &mut Findings) -> Case<'a> {
        // A retry shows a win again. Keep each once, and check that it was the same each time.
        let mut wins = evidence.wins.clone();
        wins.sort_by_key(|win| (win.user, win.rank));
        wins.dedup_by(|next, first| {
            let is_same = (next.user, next.rank) == (first.user, first.rank);
            if is_same && (next.offset != first.offset || codes_differ(&next.code, &first.code)) {
                found.add(ProblemKind::Contradiction, 1, || {
                    let user = user_name(evidence, first.user);
                    format!(
                        "{user} was shown rank {} as {:?} of offset {} and as {:?} of offset {}",
                        first.rank, first.code, first.offset, next.code, next.offset
                    )
                });
            }
            is_same
        });
        wins.extend(unacknowledged_wins(evidence));

        let wins_expire = evidence.after.hold_seconds > 0;
        if wins_expire && evidence.is_simple_campaign {
            found.notes.push(
                "unconfirmed wins expire during the rush: ranks and refusals are checked less strictly"
                    .into(),
            );
        }
        let starts_empty = evidence.before.won == 0;
        if !starts_empty && evidence.is_simple_campaign {
            let won = evidence.before.won;
            found
                .notes
                .push(format!("{won} coupons were won before the rush: gaps in the ranks are not checked"));
        }
        Case { evidence, wins, wins_expire, starts_empty }
    }

    fn oversold(&self, found: &mut Findings) {
        let stock = self.evidence.after.stock;
        let won = self.evidence.after.won;
        let highest = self.wins.iter().map(|win| u64::from(win.rank)).max().unwrap_or(0);
        let known = self.wins.len() as u64;

        // If wins expire, ranks and acknowledged wins may exceed the stock.
        let wins =
            if self.wins_expire { won } else { won.max(known).max(highest).max(self.evidence.after.issued) };
        found.add(ProblemKind::Oversold, wins.saturating_sub(stock), || {
            format!(
                "{stock} coupons, but {known} wins known, highest rank {highest}, {won} won by the server's count"
            )
        });
    }

    fn issued_twice(&self, found: &mut Findings) {
        self.shared_ranks(found);
        self.shared_codes(found);
        if self.evidence.is_simple_campaign && !self.wins_expire {
            self.too_many_wins_of_a_user(found);
        }
    }

    fn shared_ranks(&self, found: &mut Findings) {
        let mut by_rank: Vec<&Win> = self.wins.iter().collect();
        by_rank.sort_by_key(|win| win.rank);
        for pair in by_rank.windows(2).filter(|pair| pair[0].rank == pair[1].rank) {
            found.add(ProblemKind::IssuedTwice, 1, || {
                let [one, other] = [pair[0], pair[1]].map(|win| user_name(self.evidence, win.user));
                format!("rank {} belongs to {one} and to {other}", pair[0].rank)
            });
        }
    }

    fn shared_codes(&self, found: &mut Findings) {
        let mut by_code: Vec<&Win> = self.wins.iter().filter(|win| win.code.is_some()).collect();
        by_code.sort_by(|a, b| a.code.cmp(&b.code));
        for pair in
            by_code.windows(2).filter(|pair| pair[0].code == pair[1].code && pair[0].rank != pair[1].rank)
        {
            found.add(ProblemKind::IssuedTwice, 1, || {
                let [one, other] = [pair[0], pair[1]].map(|win| user_name(self.evidence, win.user));
                let code = pair[0].code.as_deref().unwrap_or_default();
                format!("code {code} belongs to {one} and to {other}")
            });
        }
    }

    fn too_many_wins_of_a_user(&self, found: &mut Findings) {
        // Without keys, repeated attempts of a user are retries of one claim.
        let allowed =
            if self.evidence.has_idempotency_keys { self.evidence.after.per_user_limit as usize } else { 1 };
        for user_wins in
            self.wins.chunk_by(|a, b| a.user == b.user).filter(|user_wins| user_wins.len() > allowed)
        {
            found.add(ProblemKind::IssuedTwice, (user_wins.len() - allowed) as u64, || {
                let ranks: Vec<u32> = user_wins.iter().map(|win| win.rank).collect();
                format!(
                    "{} holds the ranks {ranks:?}, allowed is {allowed}",
                    user_name(self.evidence, user_wins[0].user)
                )
            });
        }
    }

    fn missing(&self, found: &mut Findings) {
        for user_wins in self.wins.chunk_by(|a, b| a.user == b.user) {
            // Looking up a user returns only the latest win. Earlier wins are looked up by their codes.
            let latest = user_wins.last().map_or(0, |win| win.rank);
            for win in user_wins {
                let by_user = if win.rank == latest { self.missing_by_user(win) } else { None };
                if let Some(why) = by_user.or_else(|| self.missing_by_code(win)) {
                    found.add(ProblemKind::Missing, 1, || {
                        format!(
                            "{} was acknowledged rank {}, but {why}",
                            user_name(self.evidence, win.user),
                            win.rank
                        )
                    });
                }
            }
        }
    }

    /// Returns why the server does not show the win to its user. `None` if it does.
    fn missing_by_user(&self, win: &Win) -> Option<String> {
        match self.evidence.claims.get(&win.user)? {
            ShownClaim::Win(shown) if self.matches(win, shown) => None,
            // An attempt without a response may have won after the last acknowledged win.
            ShownClaim::Win(shown) if shown.rank > win.rank && self.may_have_more(win.user) => None,
            ShownClaim::Win(shown) => Some(format!("its claim shows {}", describe_win(shown))),
            ShownClaim::Waitlisted => Some("its claim shows a place on the waitlist".into()),
            ShownClaim::Missing => Some("the server knows no claim of this user".into()),
        }
    }

    /// Looks up a win by its coupon code, and describes any mismatch. `None` if it matches, or has no code.
    fn missing_by_code(&self, win: &Win) -> Option<String> {
        let code = win.code.as_deref()?;
        match self.evidence.coupons.get(code)? {
            Some(shown) if self.matches(win, shown) => None,
            Some(shown) => Some(format!("coupon {code} shows {}", describe_win(shown))),
            None => Some(format!("the server knows no coupon {code}")),
        }
    }

    fn matches(&self, win: &Win, shown: &ShownWin) -> bool {
        shown.rank == win.rank
            && shown.offset == win.offset
            && shown.user == user_name(self.evidence, win.user)
            && !codes_differ(&win.code, &shown.code)
            && (self.wins_expire || !self.evidence.is_simple_campaign || !shown.is_void)
    }

    fn may_have_more(&self, user: u32) -> bool {
        self.evidence.has_idempotency_keys && self.evidence.answers[user as usize] & answer::UNKNOWN != 0
    }

    fn contradictions(&self, found: &mut Findings) {
        let evidence = self.evidence;
        if evidence.has_idempotency_keys && evidence.presses_per_user as u32 <= evidence.after.per_user_limit
        {
            self.attempts_with_two_wins(found);
        }

        // A later attempt can rightly win if units come back, or if it has a key of its own.
        let is_sold_out_final = !self.wins_expire
            && !evidence.has_idempotency_keys
            && evidence.after.stock == evidence.before.stock;
        if is_sold_out_final {
            self.wins_despite_sold_out(found);
        }
    }

    /// Below the limit, each attempt has its own win, and its retries return the same one.
    fn attempts_with_two_wins(&self, found: &mut Findings) {
        let answers: BTreeSet<((u32, u16), u32)> =
            self.evidence.wins.iter().map(|win| ((win.user, win.nth), win.rank)).collect();
        for (&(attempt, rank), &(next_attempt, next_rank)) in answers.iter().zip(answers.iter().skip(1)) {
            if attempt == next_attempt {
                found.add(ProblemKind::Contradiction, 1, || {
                    let (user, nth) = attempt;
                    let user = user_name(self.evidence, user);
                    format!("attempt {nth} of {user} was answered with rank {rank} and with rank {next_rank}")
                });
            }
        }
    }

    fn wins_despite_sold_out(&self, found: &mut Findings) {
        let evidence = self.evidence;
        for (user, &received) in (0u32..).zip(&evidence.answers) {
            let both = answer::WON | answer::SOLD_OUT;
            if received & both == both {
                found.add(ProblemKind::Contradiction, 1, || {
                    format!("{} was told sold out, and was acknowledged a win", user_name(evidence, user))
                });
            }
        }

        for (&user, claim) in &evidence.claims {
            let received = evidence.answers[user as usize];
            if let ShownClaim::Win(shown) = claim
                && received & answer::SOLD_OUT != 0
                && received & answer::WON == 0
            {
                found.add(ProblemKind::Contradiction, 1, || {
                    format!(
                        "{} was told sold out, but its claim shows {}",
                        user_name(evidence, user),
                        describe_win(shown)
                    )
                });
            }
        }
    }

    /// Checks that the ranks have no gaps, and follow the order of the log.
    fn order(&self, found: &mut Findings) {
        if self.wins_expire {
            return;
        }

        let mut by_rank: Vec<(u32, u64)> = self.wins.iter().map(|win| (win.rank, win.offset)).collect();
        by_rank.sort_unstable();
        by_rank.dedup();

        if self.starts_empty && self.evidence.is_simple_campaign {
            let mut expected = 1;
            for &(rank, _) in &by_rank {
                found.add(ProblemKind::Order, u64::from(rank.saturating_sub(expected)), || {
                    format!("{} ranks from {expected} on were given to nobody", rank - expected)
                });
                expected = rank.saturating_add(1);
            }
        }

        // Users on the waitlist or in a draw win later than their claim arrived.
        if self.evidence.after.waitlist == 0 && self.evidence.after.draw.is_none() {
            for (&(rank, offset), &(next, before)) in by_rank.iter().zip(by_rank.iter().skip(1)) {
                if rank != next && offset >= before {
                    found.add(ProblemKind::Order, 1, || {
                        format!("rank {rank} arrived at offset {offset}, rank {next} before it at {before}")
                    });
                }
            }
        }
    }

    fn under_issued(&self, found: &mut Findings) {
        let left = self.evidence.after.remaining;
        if self.wins_expire || left == 0 || self.evidence.after.stock != self.evidence.before.stock {
            return;
        }
        let not_served = answer::SOLD_OUT | answer::WAITLISTED;
        let refused = self.evidence.answers.iter().filter(|&&received| received & not_served != 0).count();
        if refused > 0
            && self.evidence.after.draw.is_some()
            && self.evidence.after.won == self.evidence.before.won
        {
            found.notes.push(format!("{refused} users have entered the draw. Its result was not checked"));
        } else if refused > 0 {
            found.add(ProblemKind::UnderIssued, left, || {
                format!("{left} coupons are left, and {refused} users were told that there are none")
            });
        }
    }

    /// Checks that the server's counts agree with each other, with the ledger and with the known wins.
    fn counts(&self, found: &mut Findings) {
        let after = &self.evidence.after;
        let difference = after.stock.abs_diff(after.won.saturating_add(after.remaining));
        found.add(ProblemKind::Accounts, difference, || {
            format!(
                "{} won and {} remaining do not make {} in stock",
                after.won, after.remaining, after.stock
            )
        });

        let issuable = after.issuable().max(self.evidence.listed);
        found.add(ProblemKind::Unsettled, issuable.saturating_sub(after.issued), || {
            format!(
                "{} coupons are won, {} are in the ledger, and the ledger makes no progress. `dibs status` shows why. \
                 A coupon table may need --create-data, or --user-prefix and --users that give only ids of your members",
                issuable, after.issued
            )
        });

        if self.wins_expire || !self.evidence.is_simple_campaign {
            return;
        }
        found.add(ProblemKind::Accounts, after.issued.saturating_sub(after.won), || {
            format!("{} coupons are in the ledger, {} were won", after.issued, after.won)
        });
        let known = self.wins.len() as u64;
        if known > after.won || (self.starts_empty && known < after.won) {
            found.add(ProblemKind::Accounts, known.abs_diff(after.won), || {
                format!("{} coupons are won by the server's count, but {known} wins are known", after.won)
            });
        }
    }
}

/// Returns wins that the server shows, but that no response acknowledged.
fn unacknowledged_wins(evidence: &Evidence) -> Vec<Win> {
    let mut wins = Vec::new();
    for (&user, claim) in &evidence.claims {
        if let ShownClaim::Win(shown) = claim
            && evidence.answers[user as usize] & answer::WON == 0
        {
            wins.push(Win {
                user,
                nth: 0,
                rank: shown.rank,
                offset: shown.offset,
                code: shown.code.clone(),
                share: None,
            });
        }
    }
    wins
}

fn user_name(e: &Evidence, user: u32) -> String {
    format!("{}{user}", e.user_prefix)
}

/// Returns whether both codes are known and different.
fn codes_differ(one: &Option<Box<str>>, other: &Option<Box<str>>) -> bool {
    matches!((one, other), (Some(one), Some(other)) if one != other)
}

fn describe_win(win: &ShownWin) -> String {
    let void = if win.is_void { ", cancelled or expired" } else { "" };
    let code = win.code.as_deref().unwrap_or("no code");
    format!("rank {} of {} ({code}, offset {}{void})", win.rank, win.user, win.offset)
}
