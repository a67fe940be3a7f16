//! Outcomes of claim requests.

/// Outcome of a claim request, in the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Won,
    AlreadyWon,
    Waitlisted,
    SoldOut,
    LimitReached,
    /// 403: the facts of the user fail `require`.
    NotEligible,
    NotOpen,
    Paused,
    Closed,
    /// 404: the campaign does not exist.
    UnknownCampaign,
    /// 429: the claim was not recorded. It is retried.
    Throttled,
    /// 5xx: the claim may have been recorded. It is retried.
    Unavailable,
    /// No response: the connection closed or the request timed out. The claim may have been recorded. It is
    /// retried.
    Lost,
    /// A response that does not match `docs/api.md`.
    Unexpected,
}

impl Outcome {
    pub(crate) const COUNT: usize = 14;
    pub(crate) const ALL: [Outcome; Outcome::COUNT] = [
        Outcome::Won,
        Outcome::AlreadyWon,
        Outcome::Waitlisted,
        Outcome::SoldOut,
        Outcome::LimitReached,
        Outcome::NotEligible,
        Outcome::NotOpen,
        Outcome::Paused,
        Outcome::Closed,
        Outcome::UnknownCampaign,
        Outcome::Throttled,
        Outcome::Unavailable,
        Outcome::Lost,
        Outcome::Unexpected,
    ];

    /// Name in the report. For verdicts, it is the name in the API.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Outcome::Won => "won",
            Outcome::AlreadyWon => "already_won",
            Outcome::Waitlisted => "waitlisted",
            Outcome::SoldOut => "sold_out",
            Outcome::LimitReached => "limit_reached",
            Outcome::NotEligible => "not_eligible",
            Outcome::NotOpen => "not_open",
            Outcome::Paused => "paused",
            Outcome::Closed => "closed",
            Outcome::UnknownCampaign => "unknown_campaign",
            Outcome::Throttled => "throttled",
            Outcome::Unavailable => "unavailable",
            Outcome::Lost => "lost",
            Outcome::Unexpected => "unexpected",
        }
    }

    /// Label in the table.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Outcome::Won => "won",
            Outcome::AlreadyWon => "already won",
            Outcome::Waitlisted => "waitlisted",
            Outcome::SoldOut => "sold out",
            Outcome::LimitReached => "limit reached",
            Outcome::NotEligible => "not eligible",
            Outcome::NotOpen => "not open yet",
            Outcome::Paused => "paused",
            Outcome::Closed => "closed",
            Outcome::UnknownCampaign => "unknown campaign",
            Outcome::Throttled => "throttled (429)",
            Outcome::Unavailable => "unavailable (5xx)",
            Outcome::Lost => "no response",
            Outcome::Unexpected => "unexpected",
        }
    }

    /// Returns whether the server has decided the claim.
    pub(crate) fn is_verdict(self) -> bool {
        !matches!(self, Outcome::Throttled | Outcome::Unavailable | Outcome::Lost | Outcome::Unexpected)
    }

    /// Returns whether the server has refused the claim.
    pub(crate) fn is_refusal(self) -> bool {
        self.is_verdict() && !matches!(self, Outcome::Won | Outcome::AlreadyWon | Outcome::Waitlisted)
    }

    /// Returns whether the same claim should be retried, because its outcome may change.
    pub(crate) fn is_retried(self) -> bool {
        matches!(
            self,
            Outcome::NotOpen | Outcome::Paused | Outcome::Throttled | Outcome::Unavailable | Outcome::Lost
        )
    }
}
