//! The lists of imported codes, as `dibs.codes` has them.
//!
//! The value of a record is a code that is added to the end of its campaign's list. With [`REMOVED`] before
//! it, the code is taken out of the list, so that it can be imported again. The list of an archived campaign
//! leaves memory, and is read from the log when it is needed (docs/decisions/0025).

use std::{
    collections::{BTreeMap, HashMap, HashSet, hash_map::Entry},
    hash::{DefaultHasher, Hasher},
    ops::{ControlFlow, Range},
    sync::{
        Arc, OnceLock, RwLock, RwLockReadGuard,
        atomic::{AtomicBool, Ordering},
    },
};

use dibs_log::{
    PartitionLog,
    records::{self, Isolation, RecordError, RecordReader},
};
use dibs_model::{CampaignId, Offset, limits, read_symbol, simple_code};

/// Marks a removed code. No code can begin with it.
pub const REMOVED: char = '!';
/// Bytes of log that are read at a time for one list. Most old lists are short.
const READ_BYTES: usize = 16 * 1024;
/// Codes that a search looks up at a time. Claims wait behind a writer that waits for the lock.
const LOOKUPS_PER_LOCK: usize = 4_096;

/// The lists of all campaigns.
#[derive(Default)]
pub struct CodeLists {
    /// `None` if there are no lists.
    log: Option<Arc<PartitionLog>>,
    lists: RwLock<HashMap<CampaignId, Stored>>,
}

/// A list, and where the log has it.
#[derive(Default)]
struct Stored {
    records: Vec<Range<Offset>>,
    /// The [`hash`] of every code, perhaps more than once. A search for a code loads only the lists that can
    /// have it.
    hashes: Vec<u32>,
    /// Empty while the list is not in memory. Otherwise it has all `records`.
    loaded: OnceLock<Box<Imported>>,
    /// Whether the list was read since the last [`CodeLists::release_if_unused`].
    is_used: AtomicBool,
}

impl CodeLists {
    pub(crate) fn new(log: Option<Arc<PartitionLog>>) -> CodeLists {
        CodeLists { log, lists: RwLock::default() }
    }

    /// Reads how long the lists of some campaigns are, with their removed codes.
    pub fn read_lengths(
        log: Arc<PartitionLog>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, u32>, RecordError> {
        let mut lists = BTreeMap::<String, Imported>::new();
        RecordReader::new(log, 0, Isolation::All).pass_all(|record| {
            let campaign = record.key.and_then(|key| std::str::from_utf8(key).ok());
            if let Some(campaign) = campaign.filter(|campaign| is_wanted(campaign)) {
                lists.entry(campaign.into()).or_default().apply(record.value);
            }
        })?;
        Ok(lists.into_iter().map(|(campaign, codes)| (campaign, codes.list.len() as u32)).collect())
    }

    fn lists(&self) -> RwLockReadGuard<'_, HashMap<CampaignId, Stored>> {
        self.lists.read().expect("no panic while locked")
    }

    /// Applies the next record of the log. A new list stays out of memory if its campaign `is_archived`.
    pub fn apply(&self, record: &records::Entry<'_>, is_archived: &dyn Fn(&CampaignId) -> bool) {
        let Some(campaign) = record.key.and_then(|key| CampaignId::new(std::str::from_utf8(key).ok()?).ok())
        else {
            return;
        };

        let mut lists = self.lists.write().expect("no panic while locked");
        let stored = lists.entry(campaign).or_insert_with_key(|campaign| match is_archived(campaign) {
            true => Stored::default(),
            false => Stored { loaded: OnceLock::from(Box::default()), ..Stored::default() },
        });

        // Remember the record's offset, so that the list can be read from the log again.
        match stored.records.last_mut() {
            Some(last) if last.end == record.offset => last.end += 1,
            _ => stored.records.push(record.offset..record.offset + 1),
        }

        // Searches need the hash of each added code. If the list is not in memory, any record may add one.
        let may_be_new = stored.loaded.get_mut().is_none_or(|list| {
            let before = list.list.len();
            list.apply(record.value);
            list.list.len() > before
        });
        if may_be_new {
            stored.hashes.push(hash(&String::from_utf8_lossy(record.value.unwrap_or_default())));
        }
    }

    /// Reads a list, and keeps it in memory. `None` if the campaign has none.
    pub(crate) fn with<T>(
        &self,
        campaign: &CampaignId,
        read: impl FnOnce(&Imported) -> Option<T>,
    ) -> Option<T> {
        let lists = self.lists();
        let stored = lists.get(campaign)?;
        stored.is_used.store(true, Ordering::Relaxed);
        read(stored.loaded.get_or_init(|| self.load(&stored.records)))
    }

    /// The number of a code as people type it. See [`Imported::number`].
    pub(crate) fn number(&self, campaign: &CampaignId, code: &str) -> Option<u32> {
        let may_have = |stored: &Stored| stored.loaded.get().is_some() || stored.hashes.contains(&hash(code));
        let may_have = self.lists().get(campaign).is_some_and(may_have);
        if may_have { self.with(campaign, |list| list.number(code)) } else { None }
    }

    /// Hashes of a campaign's codes, without the first `known` ones.
    pub(crate) fn hashes(&self, campaign: &CampaignId, known: u32) -> Vec<u32> {
        let new = |stored: &Stored| stored.hashes.iter().skip(known as usize).copied().collect();
        self.lists().get(campaign).map(new).unwrap_or_default()
    }

    /// Finds the campaigns whose lists have some of these codes, as people type them. For each campaign, it
    /// returns the matches as `(index into codes, number of the code in the list)`.
    ///
    /// Scans the hashes of all lists. An archived list is read only if a hash matches, and does not stay in
    /// memory.
    pub fn find_in_all<'a>(
        &'a self,
        codes: &'a [&str],
    ) -> impl Iterator<Item = (CampaignId, Vec<(usize, u32)>)> + 'a {
        let mut by_hash: Vec<(u32, usize)> = codes.iter().map(|code| hash(code)).zip(0..).collect();
        by_hash.sort_unstable();
        let wanted: HashSet<u32> = by_hash.iter().map(|(hash, _)| *hash).collect();
        let campaigns: Vec<CampaignId> = self.lists().keys().cloned().collect();

        campaigns.into_iter().filter_map(move |campaign| {
            // The hashes that both this list and `codes` have. A hash can collide, so the list confirms them.
            let mut hits = self.hashes(&campaign, 0);
            hits.retain(|hash| wanted.contains(hash));
            hits.sort_unstable();
            hits.dedup();

            let indexes_with_hash = |hit: &u32| {
                let hit = *hit;
                let first = by_hash.partition_point(|(hash, _)| *hash < hit);
                by_hash[first..].iter().take_while(move |(hash, _)| *hash == hit).map(|(_, index)| *index)
            };
            let indexes: Vec<usize> = hits.iter().flat_map(indexes_with_hash).collect();
            let found = self.numbers_without_caching(&campaign, codes, &indexes);
            (!found.is_empty()).then_some((campaign, found))
        })
    }

    /// Looks the codes with these indexes up in one list. A list that is read from the log is not cached.
    fn numbers_without_caching(
        &self,
        campaign: &CampaignId,
        codes: &[&str],
        indexes: &[usize],
    ) -> Vec<(usize, u32)> {
        let find = |list: &Imported, indexes: &[usize]| -> Vec<(usize, u32)> {
            indexes.iter().filter_map(|index| Some((*index, list.number(codes[*index])?))).collect()
        };
        if indexes.is_empty() || self.is_in_memory(campaign) {
            let find = |some| self.with(campaign, |list| Some(find(list, some)));
            return indexes.chunks(LOOKUPS_PER_LOCK).filter_map(find).flatten().collect();
        }
        let records = self.lists().get(campaign).map(|stored| stored.records.clone()).unwrap_or_default();
        find(&self.load(&records), indexes)
    }

    /// Whether a campaign's list has each of these codes, in exactly this spelling.
    pub fn contains_each(&self, campaign: &CampaignId, codes: &[&str]) -> Vec<bool> {
        let contains = |code: &&str| self.with(campaign, |list| list.numbers.get(*code).copied()).is_some();
        codes.iter().map(contains).collect()
    }

    /// Frees a list, unless it was read since the last call.
    pub fn release_if_unused(&self, campaign: &CampaignId) {
        // The decider calls this, and must not wait for a reader. Its next pass tries again.
        if let Ok(mut lists) = self.lists.try_write()
            && let Some(stored) = lists.get_mut(campaign)
            && !std::mem::take(stored.is_used.get_mut())
        {
            stored.loaded.take();
        }
    }

    pub(crate) fn is_in_memory(&self, campaign: &CampaignId) -> bool {
        self.lists().get(campaign).is_some_and(|stored| stored.loaded.get().is_some())
    }

    /// Reads a list from the log. Panics if that fails, because winners would get no codes.
    #[cold]
    fn load(&self, records: &[Range<Offset>]) -> Box<Imported> {
        let log = self.log.as_ref().expect("lists come from a log");
        let mut list = Box::<Imported>::default();
        for offsets in records {
            if let Err(error) = list.apply_records(log, offsets) {
                panic!("cannot read the codes of an old campaign: {error}");
            }
        }
        list
    }
}

/// Whether a string can be imported as a code.
pub fn is_code(code: &str) -> bool {
    (1..=limits::CODE_BYTES).contains(&code.len())
        && code.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
}

/// The imported codes of one campaign, in the order of `dibs.codes`.
#[derive(Default)]
pub(crate) struct Imported {
    /// Number `n` is at index `n - 1`. Removed codes keep their place.
    pub(crate) list: Vec<Arc<str>>,
    /// Numbers of the codes that were not removed.
    pub(crate) numbers: HashMap<Arc<str>, u32>,
    /// Numbers by the [`simple_hash`] of their codes.
    simple: HashMap<u32, Numbers>,
}

/// A set of numbers. It can tell its member if there is only one.
#[derive(Default)]
struct Numbers {
    count: u32,
    /// The exclusive or of all members. With one member, it is that number.
    combined: u32,
}

impl Imported {
    /// Reads the records at these offsets from the log, and applies them.
    fn apply_records(&mut self, log: &Arc<PartitionLog>, offsets: &Range<Offset>) -> Result<(), RecordError> {
        let mut reader = RecordReader::new(log.clone(), offsets.start, Isolation::All);
        while reader.next_offset() < offsets.end {
            reader.fill(READ_BYTES)?;
            reader.pass(|record| {
                self.apply(record.value);
                if record.offset + 1 < offsets.end {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            })?;
        }
        Ok(())
    }

    /// Applies the value of a record. Ignores values that are no codes.
    fn apply(&mut self, value: Option<&[u8]>) {
        let Some(code) = value.and_then(|value| std::str::from_utf8(value).ok()) else { return };
        match code.strip_prefix(REMOVED) {
            Some(code) => self.remove(code),
            None if is_code(code) => self.add(code),
            None => {}
        }
    }

    /// Adds a code to the end, unless the list has it.
    fn add(&mut self, code: &str) {
        if self.numbers.contains_key(code) {
            return;
        }
        let code: Arc<str> = code.into();
        self.list.push(code.clone());
        let number = self.list.len() as u32;
        let same = self.simple.entry(simple_hash(&code)).or_default();
        same.count += 1;
        same.combined ^= number;
        self.numbers.insert(code, number);
    }

    /// Forgets a code, so that it can be added again with another number.
    fn remove(&mut self, code: &str) {
        let Some(number) = self.numbers.remove(code) else { return };
        if let Entry::Occupied(mut same) = self.simple.entry(simple_hash(code)) {
            same.get_mut().count -= 1;
            same.get_mut().combined ^= number;
            if same.get().count == 0 {
                same.remove();
            }
        }
    }

    /// The code with a number, removed or not.
    pub(crate) fn code(&self, number: u32) -> Option<&Arc<str>> {
        self.list.get((number as usize).checked_sub(1)?)
    }

    /// The number of a code as people type it: in small letters, or without hyphens. `None` if several codes
    /// can be meant.
    pub(crate) fn number(&self, code: &str) -> Option<u32> {
        if let Some(number) = self.numbers.get(code) {
            return Some(*number);
        }

        let same = self.simple.get(&simple_hash(code)).filter(|same| same.count == 1)?;
        simple_code(self.code(same.combined)?).eq(simple_code(code)).then_some(same.combined)
    }
}

/// A hash of a code that does not depend on how people type it. It serves searches for both kinds of code, so
/// it takes the letter O for 0, as generated codes do. The campaign then confirms a match.
pub(crate) fn hash(code: &str) -> u32 {
    hash_bytes(simple_code(code).map(|char| read_symbol(char as u8)))
}

/// A hash that keeps the imported codes `A0` and `AO` apart.
fn simple_hash(code: &str) -> u32 {
    hash_bytes(simple_code(code).map(|char| char as u8))
}

fn hash_bytes(bytes: impl Iterator<Item = u8>) -> u32 {
    let mut hasher = DefaultHasher::new();
    bytes.for_each(|byte| hasher.write_u8(byte));
    hasher.finish() as u32
}

#[cfg(test)]
mod tests {
    use dibs_log::{MemoryStorage, Store, StoreConfig};

    use super::*;

    #[test]
    fn imported_codes_keep_letters_and_digits_apart() {
        let mut list = Imported::default();
        for code in ["A-0", "A-O", "B-1"] {
            list.add(code);
        }
        assert_eq!(["a0", "ao", "bl"].map(|typed| list.number(typed)), [Some(1), Some(2), None]);
    }

    #[test]
    fn a_search_finds_codes_in_archived_lists_and_leaves_them_archived() {
        let store = Store::open(Arc::new(MemoryStorage::new(0)), StoreConfig::default()).unwrap();
        store.create_topic("codes", 1).unwrap();
        let log = store.partition("codes", 0).unwrap();
        for (campaign, code) in
            [("old", "A-1"), ("new", "B-1"), ("old", "A-2"), ("old", "!A-1"), ("other", "C-1")]
        {
            log.append_with(Some(campaign.as_bytes()), Some(code.as_bytes()), &[]).unwrap();
        }
        log.commit(1).unwrap();
        let (lists, mut reader) =
            (CodeLists::new(Some(log.clone())), RecordReader::new(log, 0, Isolation::All));
        reader.pass_all(|record| lists.apply(record, &|campaign| campaign.as_str() != "new")).unwrap();
        let mut found: Vec<_> = lists.find_in_all(&["A-1", "b1", "a2", "D-1"]).collect();
        found.sort_by_key(|(campaign, _)| campaign.to_string());
        let [new, old] = ["new", "old"].map(|id| CampaignId::new(id).unwrap());
        assert_eq!(found, [(new, vec![(1, 1)]), (old.clone(), vec![(2, 2)])]);
        assert!(!lists.is_in_memory(&old));
    }

    #[test]
    fn imported_codes_are_found_as_people_type_them() {
        let mut list = Imported::default();
        ["GIFT-0001-AB", "a-1", "A1", "a-1"].into_iter().for_each(|code| list.add(code));
        for code in ["GIFT-0001-AB", "gift-0001-ab", "gift0001AB", "GIFT 0001 AB"] {
            assert_eq!(list.number(code), Some(1), "{code}");
        }
        assert_eq!((list.number("a-1"), list.number("A1"), list.number("a1")), (Some(2), Some(3), None));
        assert_eq!(list.number("GIFT-0002"), None);
        // Without one of the two, only the other can be meant.
        list.remove("a-1");
        assert_eq!((list.number("a-1"), list.number("a1")), (Some(3), Some(3)));
        list.add("a-1");
        assert_eq!((list.number("a-1"), list.number("a1")), (Some(4), None));
    }
}
