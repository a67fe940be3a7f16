//! Compares two sides.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    time::Duration,
};

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{
    ReconcileError, Side, hash,
    key::Key,
    kind::{Pair, Pairs},
    rows::{Selection, Sum, Values},
    side::{Source, prepare},
    zone::Zone,
};

/// A transaction can commit this long after the time that it writes into its rows, in ms.
const LATE_COMMITS_MS: i64 = 10 * 60 * 1_000;
/// Age of the last full comparison from which the next one is full, in ms. Only that finds deleted rows.
const FULL_AFTER_MS: i64 = 24 * 3_600 * 1_000;
/// If more rows were changed, a comparison of all rows is faster.
const MOST_CHANGES: usize = 100_000;
/// Maximum number of differences that are looked up by their keys. For more, the groups are read again.
const MOST_KEYS: usize = 1_000;
/// Maximum number of rows that are read at a time, of both sides together. They take about 100 MB.
const MOST_ROWS: u64 = 250_000;
/// Number of groups if the usual ones have too many rows that differ. A prime, like the usual one.
const SMALL_GROUPS: u64 = 262_139;
/// Number of keys whose values are compared at a time.
const VALUES: usize = 10_000;

/// What is compared, and how.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Columns to compare besides the key: their names on the left and on the right.
    pub columns: Vec<(String, String)>,
    /// Time after which differences are checked again.
    pub settle: Duration,
    /// Passwords, if the URLs have none.
    pub passwords: (Option<String>, Option<String>),
    /// Columns with the time of a row's last change, on the left and on the right. With them,
    /// [`Report::progress`] lets the next comparison read only changed rows.
    pub since: Option<(String, String)>,
    /// Maximum number of rows that a repair may change. No limit by default.
    pub max_changes: Option<usize>,
    /// Whether a repair may delete more than a third of the rows of the right table.
    pub allow_mass_delete: bool,
}

/// A key whose rows differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The key.
    pub key: Key,
    /// Number of rows with this key on the left.
    pub left: usize,
    /// Number of rows with this key on the right. If it equals `left`, the compared columns differ.
    pub right: usize,
}

/// Where the next comparison starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Latest change on the left, in ms since 1970.
    left: i64,
    /// Latest change on the right.
    right: i64,
    /// Keys that differed. They are checked again, because nobody may have changed them.
    keys: Vec<Key>,
    /// Start of the last full comparison, in ms since 1970. 0 in the state files of 0.8.0 and earlier.
    #[serde(default)]
    full_at: i64,
}

/// Result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Number of rows on the left that were compared.
    pub left: u64,
    /// Number of rows on the right that were compared.
    pub right: u64,
    /// Whether only changed rows were compared.
    pub is_partial: bool,
    /// Start of the last full comparison, which can be this one. Set with [`Options::since`].
    pub full_at: Option<Timestamp>,
    /// Keys that differ, in order.
    pub differences: Vec<Difference>,
    /// Number of rows that were read.
    pub read: usize,
    /// Set with [`Options::since`], unless a side has no times yet.
    pub progress: Option<Progress>,
}

/// Compares two sides. With the progress of an earlier comparison, only rows that were changed since then,
/// unless the last full comparison is a day old.
///
/// # Errors
/// If a side cannot be read.
pub fn compare<'a>(
    left: &'a Side,
    right: &'a Side,
    options: &'a Options,
    earlier: Option<&'a Progress>,
) -> BoxFuture<'a, Result<Report, ReconcileError>> {
    Box::pin(async move {
        let (mut left, mut right, pairs) = connect(left, right, options).await?;

        // After the clock was set back, the age of the last full comparison is unknown.
        let now = Timestamp::now().as_millisecond();
        let earlier =
            earlier.filter(|earlier| (0..FULL_AFTER_MS).contains(&now.saturating_sub(earlier.full_at)));

        let mut latest = None;
        let mut changed = None;
        if let Some(columns) = &options.since {
            // Read before the rows, so that no change is missed.
            latest = latest_times(&mut left, &mut right, columns).await?;
            if let Some(earlier) = earlier {
                changed = changed_keys(&mut left, &mut right, columns, earlier).await?;
            }
        }

        let mut report = Report { is_partial: changed.is_some(), ..Report::default() };
        let full_at = match earlier {
            Some(earlier) if report.is_partial => earlier.full_at,
            _ => now,
        };
        if options.since.is_some() {
            report.full_at = Timestamp::from_millisecond(full_at).ok();
        }

        // Without a list of changed keys, the hashes of groups narrow the search.
        let groups;
        let parts = match &changed {
            Some(keys) if keys.is_empty() => Vec::new(),
            Some(keys) => vec![Selection::Keys(keys)],
            None => {
                groups = differing_groups(&mut left, &mut right, &mut report).await?;
                groups.iter().map(|part| Selection::Groups(part)).collect()
            }
        };
        let settled = settled_differences(&mut left, &mut right, &parts, options.settle, &mut report).await?;
        report.differences = without_equal_values(&mut left, &mut right, &pairs.columns, settled).await?;

        // The next comparison looks at these keys again, even if their rows do not change.
        if let Some((left, right)) = latest
            && report.differences.len() < MOST_CHANGES
        {
            let keys = report.differences.iter().map(|difference| difference.key.clone()).collect();
            report.progress = Some(Progress { left, right, keys, full_at });
        }
        Ok(report)
    })
}

/// The time of the latest change on each side, in ms. `None` if a side has none.
async fn latest_times(
    left: &mut Source,
    right: &mut Source,
    (left_column, right_column): &(String, String),
) -> Result<Option<(i64, i64)>, ReconcileError> {
    let left = left.table("--since")?;
    let right = right.table("--since")?;
    let latest = Option::zip(left.latest(left_column).await?, right.latest(right_column).await?);

    // A single row with a time in the far future must not hide all later changes.
    let now = Timestamp::now().as_millisecond();
    Ok(latest.map(|(left, right)| (left.min(now), right.min(now))))
}

/// The keys that have changed since an earlier comparison, or that differed in it. `None` if they are too
/// many.
async fn changed_keys(
    left: &mut Source,
    right: &mut Source,
    (left_column, right_column): &(String, String),
    earlier: &Progress,
) -> Result<Option<Vec<Key>>, ReconcileError> {
    let left = left
        .table("--since")?
        .changed_keys(left_column, earlier.left - LATE_COMMITS_MS, MOST_CHANGES)
        .await?;
    let right = right
        .table("--since")?
        .changed_keys(right_column, earlier.right - LATE_COMMITS_MS, MOST_CHANGES)
        .await?;
    if left.len() >= MOST_CHANGES || right.len() >= MOST_CHANGES {
        return Ok(None);
    }

    let known = earlier.keys.iter().flat_map(Key::with_same_json);
    let keys: BTreeSet<Key> = left.into_iter().chain(right).chain(known).collect();
    Ok(Some(Vec::from_iter(keys)))
}

/// Connects to both sides. Also returns how the key and each column are compared.
pub(crate) async fn connect(
    left_side: &Side,
    right_side: &Side,
    options: &Options,
) -> Result<(Source, Source, Pairs), ReconcileError> {
    let (left_password, right_password) = &options.passwords;
    let (mut left, mut right) = tokio::try_join!(
        left_side.connect(left_password.as_deref()),
        right_side.connect(right_password.as_deref())
    )?;
    let pairs = prepare((&mut left, left_side), (&mut right, right_side), &options.columns)?;
    Ok((left, right, pairs))
}

/// Returns the groups whose sums differ, in parts that fit into memory. Counts all rows.
async fn differing_groups(
    left: &mut Source,
    right: &mut Source,
    report: &mut Report,
) -> Result<Vec<Vec<u64>>, ReconcileError> {
    let (left_groups, right_groups) = tokio::try_join!(left.groups(), right.groups())?;
    let count = |groups: &[(u64, Sum)]| groups.iter().map(|(_, (count, _))| count).sum();
    (report.left, report.right) = (count(&left_groups), count(&right_groups));
    let mut groups = differing(left_groups, right_groups);
    if groups.iter().map(|(_, rows)| rows).sum::<u64>() > MOST_ROWS {
        // Another scan costs less than so many rows that are equal.
        left.split(SMALL_GROUPS);
        right.split(SMALL_GROUPS);
        let (left_groups, right_groups) = tokio::try_join!(left.groups(), right.groups())?;
        groups = differing(left_groups, right_groups);
    }
    Ok(parts(groups, MOST_ROWS))
}

/// Returns the differences that are still there after a while.
async fn settled_differences(
    left: &mut Source,
    right: &mut Source,
    parts: &[Selection<'_>],
    settle: Duration,
    report: &mut Report,
) -> Result<Vec<Difference>, ReconcileError> {
    let first = read_differences(left, right, parts, report).await?;
    if first.is_empty() {
        return Ok(first);
    }

    // A row may just be on its way from one side to the other.
    sleep(settle).await;
    let keys: Vec<Key> = first.iter().map(|difference| difference.key.clone()).collect();
    let by_key = [Selection::Keys(&keys)];
    let again = if keys.len() <= MOST_KEYS { &by_key[..] } else { parts };

    // The second reading must not count the rows again.
    let row_counts = (report.left, report.right);
    let mut second = read_differences(left, right, again, report).await?;
    (report.left, report.right) = row_counts;

    let first: HashMap<&Key, &Difference> = first.iter().map(|found| (&found.key, found)).collect();
    second.retain(|difference| first.get(&difference.key) == Some(&difference));
    Ok(second)
}

/// Reads rows of both sides, one part after the other, and returns the keys that differ, in order.
async fn read_differences(
    left: &mut Source,
    right: &mut Source,
    parts: &[Selection<'_>],
    report: &mut Report,
) -> Result<Vec<Difference>, ReconcileError> {
    let mut differences = Vec::new();
    for part in parts {
        let (left_rows, right_rows) = tokio::try_join!(left.rows(*part), right.rows(*part))?;
        report.read += left_rows.len() + right_rows.len();
        if report.is_partial {
            (report.left, report.right) = (left_rows.len() as u64, right_rows.len() as u64);
        }
        differences.extend(different_keys(left_rows, right_rows));
    }
    differences.sort_unstable_by(|a, b| a.key.texts().cmp(b.key.texts()));
    Ok(differences)
}

/// Leaves out differences whose values only look different, such as JSON with another order of its members.
async fn without_equal_values(
    left: &mut Source,
    right: &mut Source,
    pairs: &[Pair],
    mut differences: Vec<Difference>,
) -> Result<Vec<Difference>, ReconcileError> {
    if pairs.iter().all(|pair| pair.meaning.is_none()) {
        return Ok(differences);
    }

    let with_same_counts = differences.iter().filter(|difference| difference.left == difference.right);
    let keys = Vec::from_iter(with_same_counts.map(|difference| difference.key.clone()));
    let mut equal = HashSet::new();
    for keys in keys.chunks(VALUES) {
        let (left_rows, right_rows) = tokio::try_join!(left.values(keys), right.values(keys))?;
        let mut rows: HashMap<Key, [Vec<Values>; 2]> = HashMap::new();
        for (side, zone, values) in [(0, left.zone(), left_rows), (1, right.zone(), right_rows)] {
            for (key, values) in values {
                rows.entry(key).or_default()[side].push(meaning(&values, pairs, zone));
            }
        }
        for (key, [left_rows, right_rows]) in rows {
            if have_same_meaning(left_rows, right_rows, pairs) {
                equal.insert(key);
            }
        }
    }

    differences.retain(|difference| !equal.contains(&difference.key));
    Ok(differences)
}

/// Compares the rows of one key, in any order.
fn have_same_meaning(mut left: Vec<Values>, mut right: Vec<Values>, pairs: &[Pair]) -> bool {
    left.sort_unstable();
    right.sort_unstable();
    left.len() == right.len()
        && left.iter().zip(&right).all(|(left, right)| !differing_columns(left, right, pairs).contains(&true))
}

/// The values of a row, so that equal values have equal strings.
pub(crate) fn meaning(values: &Values, pairs: &[Pair], zone: Option<&Zone>) -> Values {
    let meaning = |(value, pair): (&Option<String>, &Pair)| match (value, pair.meaning) {
        // A time without a zone stays a string, which no time equals.
        (Some(text), Some(kind)) => {
            hash::text(&text.as_str().into(), kind, zone).unwrap_or_else(|_| Some(text.clone()))
        }
        _ => value.clone(),
    };
    values.iter().zip(pairs).map(meaning).collect()
}

/// Returns for each column whether two rows differ. Their values are in the form of [`meaning`].
pub(crate) fn differing_columns(left: &Values, right: &Values, pairs: &[Pair]) -> Vec<bool> {
    let values = left.iter().zip(right).zip(pairs);
    values.map(|((left, right), pair)| !pair.is_equal(left.as_deref(), right.as_deref())).collect()
}

/// Numbers of the groups whose sums differ, with the number of their rows on both sides.
fn differing(left: Vec<(u64, Sum)>, right: Vec<(u64, Sum)>) -> Vec<(u64, u64)> {
    let mut others: HashMap<u64, Sum> = right.into_iter().collect();
    let mut groups = Vec::new();
    for (group, sum) in left {
        let other = others.remove(&group);
        if other != Some(sum) {
            groups.push((group, sum.0 + other.map_or(0, |(count, _)| count)));
        }
    }
    groups.extend(others.into_iter().map(|(group, (count, _))| (group, count)));
    groups.sort_unstable();
    groups
}

/// Divides groups into parts that have about this number of rows.
fn parts(groups: Vec<(u64, u64)>, most_rows: u64) -> Vec<Vec<u64>> {
    let mut parts: Vec<Vec<u64>> = Vec::new();
    let mut rows = most_rows;
    for (group, count) in groups {
        if rows + count > most_rows {
            parts.push(Vec::new());
            rows = 0;
        }
        rows += count;
        parts.last_mut().expect("a part was added before the first group").push(group);
    }
    parts
}

/// Keys that do not have the same rows on both sides.
fn different_keys(left: Vec<(Key, String)>, right: Vec<(Key, String)>) -> Vec<Difference> {
    let mut hashes: BTreeMap<Key, [Vec<String>; 2]> = BTreeMap::new();
    for (side, rows) in [left, right].into_iter().enumerate() {
        for (key, hash) in rows {
            hashes.entry(key).or_default()[side].push(hash);
        }
    }
    let differs = |(key, mut sides): (Key, [Vec<String>; 2])| {
        sides.iter_mut().for_each(|hashes| hashes.sort_unstable());
        let [left, right] = sides;
        (left != right).then_some(Difference { key, left: left.len(), right: right.len() })
    };
    hashes.into_iter().filter_map(differs).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_groups_with_other_sums_differ() {
        let sum = |count, hash: char| (count, u64::from(hash));
        let left = vec![(1, sum(1, 'a')), (2, sum(1, 'b')), (3, sum(2, 'c'))];
        let right = vec![(1, sum(1, 'a')), (2, sum(1, 'x')), (4, sum(1, 'd'))];
        assert_eq!(differing(left, right), [(2, 2), (3, 2), (4, 1)]);
    }

    #[test]
    fn a_part_has_a_limited_number_of_rows() {
        let groups = vec![(1, 3), (2, 4), (3, 5), (4, 90), (5, 1)];
        assert_eq!(parts(groups, 8), [vec![1, 2], vec![3], vec![4], vec![5]]);
        assert!(parts(Vec::new(), 8).is_empty());
    }

    #[test]
    fn a_key_can_be_missing_repeated_or_different() {
        let rows = |rows: &[(&str, &str)]| {
            rows.iter().map(|(key, hash)| (Key::from(*key), (*hash).to_owned())).collect::<Vec<_>>()
        };
        let left = rows(&[("same", "1"), ("missing", "2"), ("twice", "3"), ("other", "4")]);
        let right = rows(&[("other", "5"), ("twice", "3"), ("twice", "3"), ("same", "1")]);
        let difference = |key: &str, left, right| Difference { key: key.into(), left, right };
        assert_eq!(
            different_keys(left, right),
            [difference("missing", 1, 0), difference("other", 1, 1), difference("twice", 1, 2)]
        );
    }
}
