//! Versions of the rules, and what each of them changes.

/// Newest version of the rules that `decide` applies. A campaign keeps the version of its `create`, so an old
/// log always gives the same verdicts. A `create` without a version means version 1.
pub const RULES: u32 = 4;

/// A behaviour that only campaigns with newer rules have. Decisions 0011 and 0021 give the reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Wins and restocks end where the code pattern has no more safe codes.
    PatternLimitsWins,
    /// A closed or paused campaign answers so before its opening time too.
    ClosedBeforeOpening,
    /// `confirm` and `cancel` without a rank refer to the user's latest claim.
    LatestClaimIsMeant,
    /// A late retry with the same request key changes nothing.
    RetriesHaveNoEffect,
    /// An expired win does not count towards `per_user_limit`. A cancelled one does not if the campaign says so.
    SecondChance,
    /// A reservation gets its imported code only when it is confirmed.
    CodeComesWithCoupon,
}

impl Rule {
    /// First version of the rules that has this behaviour.
    pub const fn since(self) -> u32 {
        match self {
            Rule::PatternLimitsWins
            | Rule::ClosedBeforeOpening
            | Rule::LatestClaimIsMeant
            | Rule::RetriesHaveNoEffect => 2,
            Rule::SecondChance | Rule::CodeComesWithCoupon => 3,
        }
    }
}
