//! Why a token is rejected: a label for the metrics, and a sentence for the caller.

use metrics::counter;

use crate::wire::problem::Problem;

/// A rejected token. The sentence never quotes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) reason: Reason,
    pub(super) detail: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Missing,
    Malformed,
    UnknownKey,
    /// The key is unknown, and the provider cannot be asked. The token may be valid.
    KeysUnavailable,
    Signature,
    Expired,
    NotYetValid,
    Issuer,
    Audience,
    Required,
    User,
}

impl Reason {
    pub(super) const ALL: [Reason; 11] = [
        Reason::Missing,
        Reason::Malformed,
        Reason::UnknownKey,
        Reason::KeysUnavailable,
        Reason::Signature,
        Reason::Expired,
        Reason::NotYetValid,
        Reason::Issuer,
        Reason::Audience,
        Reason::Required,
        Reason::User,
    ];

    pub(super) const fn because(self, detail: &'static str) -> Refusal {
        Refusal { reason: self, detail }
    }

    fn label(self) -> &'static str {
        match self {
            Reason::Missing => "missing",
            Reason::Malformed => "malformed",
            Reason::UnknownKey => "unknown_key",
            Reason::KeysUnavailable => "keys_unavailable",
            Reason::Signature => "signature",
            Reason::Expired => "expired",
            Reason::NotYetValid => "not_yet_valid",
            Reason::Issuer => "issuer",
            Reason::Audience => "audience",
            Reason::Required => "required",
            Reason::User => "user",
        }
    }

    /// Counts rejections for this reason.
    pub(super) fn count_by(self, refusals: u64) {
        counter!("dibs_jwt_refusals_total", "reason" => self.label()).increment(refusals);
    }
}

impl Refusal {
    /// Counts the rejection, and returns its response.
    pub(super) fn report(self) -> Problem {
        self.reason.count_by(1);
        match self.reason {
            Reason::KeysUnavailable => Problem::not_ready().detail(self.detail),
            _ => Problem::unauthorized(self.detail),
        }
    }
}
