//! Selects dead-lettered records.

use crate::{letter::Letter, scope::Scope};

/// What a dead-lettered record must have. Accepts every record by default.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// What the reader may see. `None` for everything.
    pub scope: Option<Scope>,
    /// Original topics or dead-letter topics, of which one must match. Empty for all.
    pub topics: Vec<String>,
    /// Part of the exception's class or message.
    pub cause: Option<String>,
    /// The key.
    pub key: Option<String>,
    /// Headers with their values.
    pub headers: Vec<(String, String)>,
    /// Earliest timestamp, in ms since 1970.
    pub from: Option<i64>,
    /// End of the time range, in ms since 1970.
    pub to: Option<i64>,
}

impl Filter {
    /// Whether the record is selected.
    pub fn accepts(&self, letter: &Letter) -> bool {
        let has = |name: &str, value: &str| {
            letter.headers.iter().any(|(n, v)| n == name && v.as_deref() == Some(value.as_bytes()))
        };
        let cause = self.cause.as_deref();
        self.scope.as_ref().is_none_or(|scope| scope.contains(letter))
            && (self.topics.is_empty() || self.topics.iter().any(|topic| letter.is_of(topic)))
            && cause.is_none_or(|cause| letter.cause().contains(cause) || letter.message().contains(cause))
            && self.key.as_deref().is_none_or(|key| letter.key.as_deref() == Some(key.as_bytes()))
            && self.headers.iter().all(|(name, value)| has(name, value))
            && self.from.is_none_or(|from| letter.timestamp >= from)
            && self.to.is_none_or(|to| letter.timestamp < to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::letter::tests::letter;

    #[test]
    fn every_condition_must_hold() {
        let letter = letter("kim", &[("kafka_dlt-exception-message", b"no balance"), ("shop", b"7")]);
        let accepts = |change: fn(&mut Filter)| {
            let mut filter = Filter { cause: Some("balance".into()), ..Filter::default() };
            change(&mut filter);
            filter.accepts(&letter)
        };
        assert!(accepts(|_| {}));
        assert!(accepts(|f| f.key = Some("kim".into())) && !accepts(|f| f.key = Some("lee".into())));
        assert!(accepts(|f| f.headers = vec![("shop".into(), "7".into())]));
        assert!(!accepts(|f| f.headers = vec![("shop".into(), "8".into())]));
        assert!(accepts(|f| f.from = Some(1_000)) && !accepts(|f| f.from = Some(1_001)));
        assert!(accepts(|f| f.to = Some(1_001)) && !accepts(|f| f.to = Some(1_000)));
        assert!(!accepts(|f| f.cause = Some("timeout".into())));
    }
}
