//! Erasures and the end of the log that a shared ledger keeps (docs/decisions/0040).
//!
//! The ledger gets every converted batch of claims, however old, and then a summary of the erasure. A standby
//! with an earlier copy takes these batches, because later records use their aliases. It converts its other
//! topics itself.

use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    io,
    ops::Range,
};

use anyhow::{Context, ensure};
use dibs_backup::Conversion;
use dibs_flow::{
    CLAIMS_TOPIC, USER_MEMBERS, places,
    tail::{Tail, erasures_track, last_piece, settings_and_codes, track_of},
};
use dibs_ledger::{AnyLedger, Ledger, Piece, Pieces, TailChange, Track};
use dibs_log::{
    PartitionLog, Store,
    batch::{BatchHeader, Batches},
    records::RecordReader,
};
use dibs_model::Offset;
use serde::{Deserialize, Serialize};

use crate::{json, records::Erasure, request::Selection, survey::Survey, topics::Converter};

/// Unchanged records between two converted batches that are written with them. That is cheaper than two
/// pieces.
const JOINED_RECORDS: u64 = 1_000;

/// Whose ids an erasure has replaced.
#[derive(Default, Serialize, Deserialize)]
struct Summary {
    /// See [`Tail::digest`].
    digests: HashSet<String>,
    campaigns: HashSet<String>,
    members: Vec<String>,
}

/// What a conversion must tell the ledger.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Converted {
    #[serde(rename = "note")]
    summary: Summary,
    /// Offsets of the converted claims, by partition.
    claims: BTreeMap<u32, Vec<Range<Offset>>>,
}

impl Converted {
    /// Adds the next converted batch of a partition.
    pub(crate) fn add(&mut self, partition: u32, batch: &BatchHeader) {
        let ranges = self.claims.entry(partition).or_default();
        match ranges.last_mut().filter(|last| batch.base_offset <= last.end + JOINED_RECORDS) {
            Some(last) => last.end = batch.next_offset(),
            None => ranges.push(batch.base_offset..batch.next_offset()),
        }
    }

    /// Stores it with a prepared conversion, if the ledger keeps the tail.
    pub(crate) fn attach(
        mut self,
        store: &Store,
        conversion: &Conversion,
        whom: &Selection,
    ) -> anyhow::Result<()> {
        let Some(tail) = Tail::load(store, 0)? else { return Ok(()) };
        let digests = whom.users.iter().map(|user| tail.digest(user)).collect();
        self.summary = Summary { digests, campaigns: whom.campaigns.clone(), members: whom.members.clone() };
        Ok(conversion.attach(&serde_json::to_string(&self)?)?)
    }
}

/// Rejects a ledger whose tail is not that of this log. The log may have gone through one more erasure.
pub(crate) async fn check(store: &Store, ledger: &AnyLedger) -> anyhow::Result<()> {
    let Some(tail) = Tail::load(store, u64::MAX)? else { return Ok(()) };
    for log in places(store).filter_map(|place| store.partition(CLAIMS_TOPIC, place.number)) {
        ensure!(
            !tail.has_foreign_records(&log, ledger).await?,
            "the ledger has records that this folder lacks. Stop its servers, and use their latest log"
        );
    }
    Ok(())
}

/// Gives the ledger the converted claims of a committed conversion. It can be repeated.
pub(crate) async fn update(store: &Store, conversion: &Conversion, ledger: &AnyLedger) -> anyhow::Result<()> {
    let text = conversion.attachment()?;
    let number = conversion.count()? + 1;
    let Some(tail) = Tail::load(store, number)? else { return Ok(()) };
    if text.is_empty() {
        return Ok(());
    }

    // The converted claims can be ahead of the issuer, and refer to settings and codes that the ledger lacks.
    // A standby needs those too.
    for log in settings_and_codes(store) {
        // The issuer detects foreign records by the last piece. A new piece would hide them.
        if tail.has_foreign_records(&log, ledger).await? {
            continue;
        }
        // An empty range replaces nothing, and only adds the missing pieces before it.
        let end = log.high_watermark();
        replace(&tail, &log, ledger, end..end).await?;
    }

    let Converted { summary, claims } = serde_json::from_str(&text)?;
    for (partition, ranges) in claims {
        let log = store.partition(CLAIMS_TOPIC, partition).context("a converted partition is missing")?;
        for offsets in ranges {
            replace(&tail, &log, ledger, offsets).await?;
        }
    }

    let summary = tail.seal(&erasures_track(), number - 1..number, &serde_json::to_vec(&summary)?);
    Ok(ledger.change_tail(erasures_track(), vec![TailChange::Put(summary)]).await?)
}

/// Writes the converted records with these offsets into the ledger's copy of the log. That copy consists of
/// *pieces*, which are runs of records. Existing pieces are replaced, and missing ones are added. If the
/// last piece ends before these offsets, that gap is filled too.
async fn replace(
    tail: &Tail,
    log: &PartitionLog,
    ledger: &AnyLedger,
    offsets: Range<Offset>,
) -> anyhow::Result<()> {
    let track = track_of(log);
    // The issuer continues after the last piece, so there must be no gap before it.
    let last = last_piece(ledger, &track).await?;
    let mut next = last.map_or(log.log_start_offset(), |last| offsets.start.min(last.offsets.end));

    while next < offsets.end {
        let page = ledger.pieces(&track, Pieces::After { offset: next, min_erasures: 0 }).await?;
        // Fill the gap before the next stored piece, or else replace the stored pieces.
        let gap_end = page.iter().map(|piece| piece.offsets.start).fold(offsets.end, Offset::min);
        let pieces = if next < gap_end {
            vec![tail.cut(log, next..gap_end)?]
        } else {
            cut_again(tail, log, page, next..offsets.end)?
        };

        next = pieces.last().expect("a gap or a piece begins here").offsets.end;
        ledger.change_tail(track.clone(), pieces.into_iter().map(TailChange::Put).collect()).await?;
    }
    Ok(())
}

/// Cuts the pieces of `page` that begin within `offsets` from the log again, up to the first gap.
fn cut_again(
    tail: &Tail,
    log: &PartitionLog,
    page: Vec<Piece>,
    offsets: Range<Offset>,
) -> anyhow::Result<Vec<Piece>> {
    let mut pieces = Vec::new();
    let mut reached = offsets.start;
    for Piece { offsets: old, .. } in page {
        if old.start < offsets.end && old.start <= reached {
            reached = old.end;
            pieces.push(tail.cut_whole(log, old)?);
        }
    }
    Ok(pieces)
}

/// The erasures that a ledger knows and a copy lacks.
pub struct LostErasures<'a> {
    tail: &'a Tail,
    /// All of them together.
    summary: Summary,
    /// Number of the last one.
    count: u64,
    /// The pieces that were written since the first one, as far as the copy has their records.
    claims: BTreeMap<u32, VecDeque<Piece>>,
}

impl<'a> LostErasures<'a> {
    /// Reads them. `None` if there are none.
    pub async fn read(
        store: &Store,
        tail: &'a Tail,
        ledger: &AnyLedger,
    ) -> anyhow::Result<Option<LostErasures<'a>>> {
        let summaries = read_pieces(ledger, &erasures_track(), tail.erasures..Offset::MAX, 0).await?;
        let Some(count) = summaries.back().map(|last| last.offsets.end) else { return Ok(None) };
        let mut lost = LostErasures { tail, summary: Summary::default(), count, claims: BTreeMap::new() };
        for piece in &summaries {
            let Summary { digests, campaigns, members } =
                serde_json::from_slice(&open(tail, &erasures_track(), piece)?)?;
            lost.summary.digests.extend(digests);
            lost.summary.campaigns.extend(campaigns);
            lost.summary.members.extend(members);
        }
        for log in places(store).filter_map(|place| store.partition(CLAIMS_TOPIC, place.number)) {
            let pieces =
                read_pieces(ledger, &track_of(&log), 0..log.high_watermark(), tail.erasures + 1).await?;
            lost.claims.insert(log.partition(), pieces);
        }
        Ok(Some(lost))
    }

    /// Converts the data directory, and closes its store. Blocks.
    pub fn repeat(mut self, store: &Store, conversion: &Conversion) -> anyhow::Result<()> {
        let prepared = self.prepare(store, conversion).and_then(|()| Ok(conversion.commit()?));
        store.close()?;
        prepared?;
        conversion.replace_files()?;
        Ok(conversion.end(self.count)?)
    }

    /// Writes the converted files for an erasure that this backup has missed. The caller commits them.
    fn prepare(&mut self, store: &Store, conversion: &Conversion) -> anyhow::Result<()> {
        let users = self.find_users(store)?;
        let Summary { campaigns, members, .. } = std::mem::take(&mut self.summary);
        let selection = Selection { users, campaigns, members, ..Selection::default() };
        let erasure = Erasure::new(Survey::of_selection(store, selection)?);
        let mut converter = Converter::of_folder(store, &erasure)?;

        // The converted batches of the pieces opened so far, by partition and offset.
        let mut batches: HashMap<(u32, Offset), Vec<u8>> = HashMap::new();
        Ok(conversion.prepare(&mut |topic, partition, batch| {
            if topic != CLAIMS_TOPIC {
                return converter.convert_batch(topic, partition, batch);
            }

            // Claims are not converted again, but replaced by the ledger's copies.
            let track = Track { topic: topic.into(), partition };
            let offset = batch.header.base_offset;
            let pieces = self.claims.entry(partition).or_default();
            while let Some(piece) = pieces.pop_front_if(|piece| piece.offsets.start <= offset) {
                let bytes = open(self.tail, &track, &piece).map_err(io::Error::other)?;
                let opened = Batches::new(&bytes).flatten();
                batches.extend(opened.map(|new| ((partition, new.header.base_offset), new.bytes.to_vec())));
            }
            Ok(batches.remove(&(partition, offset)).filter(|new| new != batch.bytes))
        })?)
    }

    /// The ids in the data directory that the summaries have digests of.
    fn find_users(&self, store: &Store) -> anyhow::Result<HashSet<String>> {
        let Summary { digests, members, .. } = &self.summary;
        let mut users = HashSet::new();
        if digests.is_empty() {
            return Ok(users);
        }

        let names_user =
            |member: &str| USER_MEMBERS.contains(&member) || members.iter().any(|own| own == member);
        let topics = store.all_topics();
        for log in topics.iter().flat_map(|topic| topic.partitions()) {
            RecordReader::of_all_records(log.clone(), 0).pass_all(|entry| {
                let ids =
                    json::values(entry.value.unwrap_or_default()).filter(|value| names_user(&value.member));
                let erased = ids.filter(|id| digests.contains(&self.tail.digest(&id.text)));
                users.extend(erased.map(|id| id.text.into_owned()));
            })?;
        }
        Ok(users)
    }
}

fn open(tail: &Tail, track: &Track, piece: &Piece) -> anyhow::Result<Vec<u8>> {
    let topic = &track.topic;
    let offset = piece.offsets.start;
    tail.open(track, piece).with_context(|| format!("the ledger's record {offset} of {topic} is damaged"))
}

async fn read_pieces(
    ledger: &AnyLedger,
    track: &Track,
    offsets: Range<Offset>,
    min_erasures: u64,
) -> anyhow::Result<VecDeque<Piece>> {
    let mut pieces = VecDeque::new();
    let mut offset = offsets.start;
    while offset < offsets.end {
        let page = ledger.pieces(track, Pieces::After { offset, min_erasures }).await?;
        offset = page.last().map_or(offsets.end, |last| last.offsets.end);
        pieces.extend(page.into_iter().filter(|piece| piece.offsets.start < offsets.end));
    }
    Ok(pieces)
}
