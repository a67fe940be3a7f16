//! Records of `dibs.claims` as commands.
//!
//! Any Kafka client may write to the topic, so a record can hold anything, such as a command to a campaign of
//! another partition. Decider, issuer and auditor give each record the same verdict, because they all apply
//! it here.

use dibs_decide::{CampaignIndex, Event, Record, State};
use dibs_log::records::Entry;
use dibs_model::{Command, Verdict, limits::ACTOR_BYTES};

use super::{
    dead_letter::Cause,
    topics::{Place, partition_of},
    versions::{LAST_UNMARKED_RULES, is_reserved},
};

/// How the value of nearly every record begins: that of a claim.
const CLAIM: &[u8] = br#"{"type":"claim","#;

/// Whether a record is a claim as Dibs encodes it. This is much faster than decoding it.
pub(crate) fn is_claim(entry: &Entry<'_>) -> bool {
    entry.value.is_some_and(|value| value.starts_with(CLAIM))
}

/// How the values begin that concern every partition.
const OF_PARTITION: [&[u8]; 4] =
    [br#"{"type":"restore","#, br#"{"type":"counted","#, br#"{"type":"checkout","#, br#"{"type":"outage","#];

/// Fields of JSON objects that name a user.
pub const USER_MEMBERS: [&str; 3] = ["user", "userId", "user_id"];

/// Header with the name of the API key that sent a command.
pub const ACTOR_HEADER: &str = "dibs-key";

/// Header with the revision that a command or a page expects, in decimal digits.
pub const REVISION_HEADER: &str = "dibs-revision";

/// Header of the record with which an erasure replaces the log of a cluster.
pub const BARRIER_HEADER: &str = "dibs-history";

/// Whether an erasure has written the record. Such a record is not dead-lettered.
pub(crate) fn is_barrier(entry: &Entry<'_>) -> bool {
    entry.headers.is_some_and(|headers| headers.iter().any(|header| header.name == BARRIER_HEADER))
}

/// Name of the API key that sent a command. Empty if the header is missing or has no valid name.
fn actor<'a>(entry: &Entry<'a>) -> &'a str {
    let headers = entry.headers.filter(|h| !h.is_empty());
    let value = headers.and_then(|h| h.iter().find(|h| h.name == ACTOR_HEADER)?.value);
    let name = value.filter(|name| name.len() <= ACTOR_BYTES).and_then(|name| std::str::from_utf8(name).ok());
    name.unwrap_or_default()
}

/// The revision that a record expects. One that cannot be read matches none.
pub(crate) fn revision(entry: &Entry<'_>) -> Option<u64> {
    let header = entry.headers.filter(|h| !h.is_empty())?.iter().find(|h| h.name == REVISION_HEADER)?;
    Some(header.value.and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok()).unwrap_or(u64::MAX))
}

impl Place {
    /// Applies a record to the state. A command to a campaign of another partition is malformed, which
    /// prevents overselling.
    ///
    /// Example: a Kafka client writes the same `create` with a stock of 100 to partitions 0 and 1.
    /// If both accepted it, they would sell 200 units.
    ///
    /// Read the records with [`crate::command_reader`], which stops at those of a newer Dibs.
    pub fn apply(
        &self,
        state: &mut State,
        entry: &Entry<'_>,
        events: &mut Vec<(CampaignIndex, Event)>,
    ) -> Verdict {
        // Claims skip the partition check for speed. In the wrong partition, their campaign is unknown
        // anyway.
        let value = entry.value.filter(|v| {
            let is_of_partition = || OF_PARTITION.iter().any(|start| v.starts_with(start));
            is_claim(entry) || (self.has(entry.key) || is_of_partition()) && !is_reserved(entry)
        });
        let Entry { offset, timestamp, key, .. } = *entry;
        state.apply_record(
            Record { offset, timestamp, key, value, actor: actor(entry), revision: revision(entry) },
            events,
        )
    }

    /// Explains why a record was dead-lettered.
    pub(crate) fn reason(&self, entry: &Entry<'_>, cause: Cause) -> String {
        let key = entry.key.map(String::from_utf8_lossy);
        match (cause, key, entry.value.map(Command::decode)) {
            _ if entry.headers.is_none() => "the batch cannot be read".to_owned(),
            (_, None, _) => "the key must be the campaign's id, and is null".to_owned(),
            (_, _, None) => "the value must be a command, and is null".to_owned(),
            (_, _, Some(Err(malformed))) => malformed.to_string(),
            _ if is_reserved(entry) => format!("rules above {LAST_UNMARKED_RULES} need the HTTP API"),
            (_, Some(key), _) if !self.has(entry.key) => {
                let home = partition_of(key.as_bytes(), self.partitions);
                format!("the campaign {key:?} belongs to partition {home}, this is {}", self.number)
            }
            (Cause::UnknownCampaign, Some(key), _) => format!("there is no campaign {key:?}"),
            (_, Some(key), _) => format!("{key:?} is not a valid campaign id"),
        }
    }
}

#[cfg(test)]
mod tests {
    use dibs_log::{
        batch::{Batch, BatchBuilder, Header},
        records::records_of,
    };
    use dibs_model::Timestamp;

    use super::*;

    #[test]
    fn a_header_names_the_sender_of_a_command() {
        let sender = |headers: &[Header<'_>]| {
            let mut builder = BatchBuilder::new();
            builder.push_with(Some(b"c"), Some(b"{}"), headers);
            let bytes = builder.finish(0);
            let batch = Batch::parse(&bytes).unwrap();
            actor(&records_of(&batch, &mut Vec::new()).next().unwrap()).to_owned()
        };
        let named = |value| Header { name: ACTOR_HEADER, value };
        let other = Header { name: "trace", value: Some(b"1") };
        let (longest, long) = ([b'k'; ACTOR_BYTES], [b'k'; ACTOR_BYTES + 1]);
        assert_eq!(sender(&[]), "");
        assert_eq!(sender(&[other, named(Some(b"till 7"))]), "till 7");
        assert_eq!(sender(&[named(Some(&longest))]).len(), ACTOR_BYTES);
        for none in [None, Some(&b"\xff"[..]), Some(&long)] {
            assert_eq!(sender(&[named(none)]), "");
        }
    }

    #[test]
    fn a_campaign_is_created_in_its_own_partition_only() {
        let create = br#"{"type":"create","title":"t","stock":1}"#;
        let made: Vec<Verdict> = (0..4)
            .map(|number| {
                let (mut state, mut events) = (State::new(1), Vec::new());
                let entry = Entry {
                    offset: 0,
                    timestamp: Timestamp(1),
                    key: Some(b"summer"),
                    value: Some(create),
                    headers: None,
                };
                Place { number, partitions: 4 }.apply(&mut state, &entry, &mut events)
            })
            .collect();
        assert_eq!(made.iter().filter(|v| **v == Verdict::Created).count(), 1, "{made:?}");
        assert_eq!(made.iter().filter(|v| **v == Verdict::Malformed).count(), 3, "{made:?}");
        assert_eq!(made[partition_of(b"summer", 4) as usize], Verdict::Created);
    }
}
