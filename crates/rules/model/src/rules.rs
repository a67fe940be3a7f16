//! Versions of the rules, and what each of them changes.

/// Newest version of the rules that `decide` applies. A campaign keeps the version of its `create`, so an old
/// log always gives the same verdicts. A `create` without a version means version 1.
///
/// What versions 11 to 14 add also reaches older campaigns, through a record that
/// [states](crate::Command::stated_rules) that version.
pub const RULES: u32 = 14;

/// A behaviour that only campaigns with newer rules have. docs/decisions/README.md lists the reasons under
/// "Rules".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Wins and restocks end where the code pattern has no more safe codes.
    PatternLimitsWins,
    /// A closed or paused campaign answers so before its opening time too.
    ClosedBeforeOpening,
    /// `confirm` and `cancel` without a rank refer to the user's latest claim.
    LatestClaimIsMeant,
    /// A late retry with the same idempotency key changes nothing.
    RetriesHaveNoEffect,
    /// An expired win does not count towards `per_user_limit`. A cancelled one does not if the campaign says
    /// so.
    SecondChance,
    /// A reservation gets its imported code only when it is confirmed.
    CodeComesWithCoupon,
    /// From `valid_until` on, nobody wins or leaves the waitlist with a win. A reservation whose coupon has
    /// expired cannot be confirmed.
    CouponsAreUsable,
    /// The log refuses commands that open a campaign after `closes_at`, move the result of a draw, or draw
    /// too early.
    Safeguards,
    /// An entry of a draw is a number, and does not follow from the user id.
    NumberedEntries,
    /// A campaign can name the beacon of its draw.
    OwnBeacon,
    /// A campaign can have rounds, choices, limits and quantities, and what depends on them.
    Allotment,
    /// An idempotency key that a command has used refuses every other command of its kind, and wins at most
    /// once.
    KeyNamesOneRequest,
    /// The event of a coupon that returns unused names its end as the canceller.
    ExpiryIsNamed,
    /// A recovered reservation that ends keeps its unit unsold, because its confirmation may be lost too. So
    /// do the units that were kept for an earlier restore, and those of ending coupons while more wins are
    /// missing than units are kept.
    KeptUnitsStay,
    /// A receipt restores the imported code of its win also after a removal or an earlier restore, unless
    /// that code was removed since.
    LostCodesFollowTheList,
    /// A change of the validity reminds again only of the coupons whose end it moves.
    OneReminderPerEnd,
    /// Coupons can begin at a later time, and end with a local day.
    LocalValidity,
    /// After the opening, a `change` can add values to choices, and change limits and rounds from the next
    /// round on.
    Corrections,
    /// A draw can have choices, quantities and limits per fact, which count at the entry. Its losers keep
    /// their drawn order. A long list is drawn in steps.
    WholeDraws,
    /// An intake topic can have a filter and a user field. Its settings can change until the first win.
    DeclaredIntake,
    /// A cancelled reservation does not count for its owner, like an expired one.
    CancelledReservationIsFree,
    /// A win from the waitlist can have its own time to confirm.
    WaitlistOffers,
    /// Wins can wait in a queue, which admits them at `pace_per_minute`.
    PacedWins,
    /// A reservation gets its whole time to confirm, even if a higher rank was reserved before it.
    FullReservationTime,
    /// A value can have its own times. It is not open in a round that gives it no units, and a refusal names
    /// only a round with free units.
    ChoiceTimes,
    /// The first win, not the opening, restricts changes. Limits can rise, and an end that has passed can
    /// move.
    Replanning,
    /// `extend` can add up to 30 days instead of an hour, and says if it has added nothing.
    LongExtensions,
    /// Codes and personal links depend on the salt of the `create`.
    Salted,
    /// A reservation expires with its coupon at the latest.
    ReservationEndsWithCoupon,
    /// After the first win, `change` can set the stock and lower a limit, down to what is taken. It can turn
    /// on `service_confirms`.
    ReversibleChanges,
    /// A campaign that is extended after its end opens again with an `open`.
    ReopeningIsRecorded,
    /// The campaign begins as if it had an [`upgrade`](crate::Command::Upgrade), and needs no `stock`.
    BeginsUpgraded,
    /// After the first win, a change can make the rounds end at midnight.
    LateMidnight,
    /// `valid_days` counts from the admission of a queued win. An older campaign gets this with a
    /// [`dequeue`](crate::Command::Dequeue).
    ValidFromAdmission,
    /// A change that only writes a setting's present value gives a new revision too. So a change that was
    /// planned before it cannot drop that setting from the definition.
    RewordingIsRevision,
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
            Rule::CouponsAreUsable | Rule::Safeguards | Rule::NumberedEntries | Rule::OwnBeacon => 5,
            Rule::Allotment => 6,
            Rule::KeyNamesOneRequest
            | Rule::ExpiryIsNamed
            | Rule::KeptUnitsStay
            | Rule::LostCodesFollowTheList
            | Rule::OneReminderPerEnd
            | Rule::LocalValidity
            | Rule::Corrections
            | Rule::WholeDraws => 7,
            Rule::DeclaredIntake
            | Rule::CancelledReservationIsFree
            | Rule::WaitlistOffers
            | Rule::PacedWins
            | Rule::FullReservationTime
            | Rule::ChoiceTimes => 8,
            Rule::Replanning | Rule::LongExtensions => 9,
            Rule::Salted
            | Rule::ReservationEndsWithCoupon
            | Rule::ReversibleChanges
            | Rule::ReopeningIsRecorded => 10,
            Rule::BeginsUpgraded | Rule::LateMidnight => 12,
            Rule::ValidFromAdmission => 13,
            Rule::RewordingIsRevision => 14,
        }
    }
}
