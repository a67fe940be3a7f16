//! `dibs group reset-offsets`: changes the offsets at which a group continues to read.

use std::{
    collections::{BTreeMap, HashMap},
    path::PathBuf,
};

use anyhow::Context;
use dibs_client::{Cluster, FoundOffset, Isolation, OffsetSpec, TopicPartition};
use serde_json::{Value, json};

use super::{
    error::{invalid_args, refused, with_exit_code},
    output::{print, print_execute_hint, print_json},
    select::{all_groups, find_offsets, find_partitions, find_topic},
    time::{now_ms, parse_datetime, parse_duration},
};
use crate::cli::{outcome::InvalidConfig, table::format_table};

/// `dibs group reset-offsets`
#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("to").required(true))]
// clap would list all targets on one line, which it does not wrap.
#[command(override_usage = "dibs group reset-offsets [OPTIONS] <--to-earliest|--to-latest|...>")]
pub(crate) struct ResetOffsets {
    /// Name of a consumer group. Created if it does not exist. Can be repeated
    #[arg(long, value_name = "GROUP", required_unless_present = "all_groups")]
    group: Vec<String>,
    /// Select all consumer groups
    #[arg(long, conflicts_with = "group")]
    all_groups: bool,
    /// Name of a topic, or some of its partitions, such as orders:0,1. Can be repeated
    #[arg(long, value_name = "TOPIC")]
    topic: Vec<String>,
    /// Select all topics for which the group has committed offsets
    #[arg(long, conflicts_with = "topic")]
    all_topics: bool,
    /// Continue at the first record
    #[arg(long, group = "to")]
    to_earliest: bool,
    /// Continue after the last record
    #[arg(long, group = "to")]
    to_latest: bool,
    /// Continue at this offset, or at the nearest existing one
    #[arg(long, group = "to", value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Skip this number of records. A negative number goes back
    #[arg(long, group = "to", value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
    /// Continue at the first record since this time, such as 2026-07-01T12:00:00+09:00. A time without a zone
    /// is UTC
    #[arg(long, group = "to", value_name = "TIME")]
    to_datetime: Option<String>,
    /// Continue at the first record of the last hours or days, such as 90m, 7d or PT1H30M
    #[arg(long, group = "to", value_name = "DURATION")]
    by_duration: Option<String>,
    /// Keep the current offsets. Use it with --export to save them
    #[arg(long, group = "to")]
    to_current: bool,
    /// Continue at the offsets in this file, which --export has written. Each line is TOPIC,PARTITION,OFFSET
    /// or GROUP,TOPIC,PARTITION,OFFSET
    #[arg(long, group = "to", value_name = "FILE")]
    from_file: Option<PathBuf>,
    /// Commit the new offsets
    #[arg(long, conflicts_with = "dry_run")]
    execute: bool,
    /// Only print the new offsets (the default)
    #[arg(long)]
    dry_run: bool,
    /// Print the new offsets in the format of --from-file
    #[arg(long)]
    export: bool,
}

/// The place at which a group continues to read.
pub(super) enum ResetTarget {
    Position(OffsetSpec),
    Offset(i64),
    Shift(i64),
    Current,
    File(SavedOffsets),
}

/// Offsets by group and partition. An empty group name applies to every group.
type SavedOffsets = BTreeMap<(String, TopicPartition), i64>;

/// Offsets of one group by partition.
type GroupOffsets = BTreeMap<TopicPartition, i64>;

impl ResetOffsets {
    /// Returns the target that the arguments select. Reads the file of `--from-file`.
    pub(super) fn target(&self) -> anyhow::Result<ResetTarget> {
        let target = if self.to_earliest {
            ResetTarget::Position(OffsetSpec::Earliest)
        } else if self.to_latest {
            ResetTarget::Position(OffsetSpec::Latest)
        } else if let Some(offset) = self.to_offset {
            ResetTarget::Offset(offset)
        } else if let Some(shift) = self.shift_by {
            ResetTarget::Shift(shift)
        } else if let Some(time) = &self.to_datetime {
            let time_ms = parse_datetime("--to-datetime", time).map_err(invalid_args)?;
            ResetTarget::Position(OffsetSpec::Time(time_ms))
        } else if let Some(duration) = &self.by_duration {
            let duration_ms = parse_duration(duration).map_err(invalid_args)?;
            ResetTarget::Position(OffsetSpec::Time(now_ms() - duration_ms))
        } else if let Some(file) = &self.from_file {
            let text = dibs_setting_file::read(file).context(InvalidConfig)?;
            ResetTarget::File(parse_csv(&text).map_err(invalid_args)?)
        } else {
            ResetTarget::Current
        };

        // A file names its own topics.
        if self.topic.is_empty() && !self.all_topics && !matches!(target, ResetTarget::File(_)) {
            return Err(invalid_args(
                "no topic is selected: give --topic, or --all-topics for all topics that the group has read",
            ));
        }
        Ok(target)
    }

    /// Returns the partitions whose offsets are reset.
    async fn partitions(
        &self,
        cluster: &Cluster,
        target: &ResetTarget,
        group: &str,
        committed: impl Iterator<Item = &TopicPartition>,
    ) -> anyhow::Result<Vec<TopicPartition>> {
        if let ResetTarget::File(file) = target {
            let is_for_group = |saved_group: &str| saved_group.is_empty() || saved_group == group;
            return Ok(file.keys().filter(|(g, _)| is_for_group(g)).map(|(_, tp)| tp.clone()).collect());
        }
        if self.all_topics {
            return Ok(committed.cloned().collect());
        }
        let mut partitions = Vec::new();
        for topic in &self.topic {
            partitions.extend(find_partitions(cluster, topic).await?);
        }
        Ok(partitions)
    }
}

/// Parses the lines of an exported file.
fn parse_csv(text: &str) -> Result<SavedOffsets, String> {
    let mut offsets = BTreeMap::new();
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
        let fields: Vec<&str> = line.split(',').map(|f| f.trim().trim_matches('"')).collect();
        let (group, rest) = match fields.len() {
            3 => ("", &fields[..]),
            4 => (fields[0], &fields[1..]),
            _ => return Err(format!("line {number} is not TOPIC,PARTITION,OFFSET: {line}")),
        };
        let (Ok(partition), Ok(offset)) = (rest[1].parse(), rest[2].parse()) else {
            return Err(format!("line {number}: the partition and the offset must be numbers: {line}"));
        };
        offsets.insert((group.to_owned(), TopicPartition::new(rest[0], partition)), offset);
    }
    Ok(offsets)
}

/// Prints the new offsets, and commits them with `--execute`.
pub(super) async fn run(
    cluster: &Cluster,
    args: &ResetOffsets,
    target: &ResetTarget,
    json: bool,
) -> anyhow::Result<()> {
    let names = if args.all_groups { all_groups(cluster).await? } else { args.group.clone() };

    // All groups are checked before the first one changes.
    let mut groups: Vec<(String, GroupOffsets)> = Vec::new();
    for group in names {
        let state = cluster.describe_group(&group).await.map_err(with_exit_code)?.state;
        if !matches!(state.as_str(), "Empty" | "Dead") {
            return Err(refused(format!(
                "the offsets of group {group} cannot be reset while it has members, and its state is {state}. Stop \
                 its consumers first"
            )));
        }
        let offsets = new_offsets(cluster, args, target, &group).await?;
        groups.push((group, offsets));
    }

    if args.execute {
        for (group, offsets) in &groups {
            cluster.commit(group, None, offsets).await.map_err(with_exit_code)?;
        }
    }

    if args.export {
        return print(&to_csv(&groups));
    }
    if json {
        let all: Vec<Value> = groups.iter().map(to_json).collect();
        return print_json(&json!({ "executed": args.execute, "groups": all }));
    }
    let mut rows = Vec::new();
    for (group, offsets) in &groups {
        for (tp, offset) in offsets {
            rows.push(vec![group.clone(), tp.topic.clone(), tp.partition.to_string(), offset.to_string()]);
        }
    }
    print(&format_table(&["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"], &rows))?;
    print_execute_hint(args.execute);
    Ok(())
}

fn to_json((group, offsets): &(String, GroupOffsets)) -> Value {
    let offset = |(tp, offset): (&TopicPartition, &i64)| json!({ "topic": tp.topic, "partition": tp.partition, "new_offset": offset });
    json!({ "group": group, "offsets": offsets.iter().map(offset).collect::<Vec<_>>() })
}

/// Formats offsets for `--from-file`.
///
/// The lines of a single group omit its name, so that the file can be used for another group.
fn to_csv(groups: &[(String, GroupOffsets)]) -> String {
    let mut out = String::new();
    for (group, offsets) in groups {
        for (tp, offset) in offsets {
            if groups.len() > 1 {
                out.push_str(&format!("\"{group}\","));
            }
            out.push_str(&format!("\"{}\",{},{offset}\n", tp.topic, tp.partition));
        }
    }
    out
}

/// Returns the new offset of each selected partition, limited to the offsets that exist.
async fn new_offsets(
    cluster: &Cluster,
    args: &ResetOffsets,
    target: &ResetTarget,
    group: &str,
) -> anyhow::Result<GroupOffsets> {
    let committed = cluster.committed(group, None).await.map_err(with_exit_code)?;
    let partitions = args.partitions(cluster, target, group, committed.keys()).await?;

    // A mistyped topic gets an error that suggests a similar name.
    let mut names: Vec<&str> = partitions.iter().map(|tp| tp.topic.as_str()).collect();
    names.dedup();
    for name in names {
        find_topic(cluster, name).await?;
    }

    let earliest = find_offsets(cluster, &partitions, OffsetSpec::Earliest).await?;
    let latest = find_offsets(cluster, &partitions, OffsetSpec::Latest).await?;
    let positions = match target {
        ResetTarget::Position(at) => {
            let wanted: Vec<_> = partitions.iter().map(|tp| (tp.clone(), *at)).collect();
            cluster.offsets(&wanted, Isolation::ReadUncommitted).await.map_err(with_exit_code)?
        }
        _ => HashMap::new(),
    };

    let mut offsets = BTreeMap::new();
    for tp in partitions {
        let offset_in = |found: &BTreeMap<TopicPartition, Option<i64>>| found.get(&tp).copied().flatten();
        // `last` is the end of the partition, which is the offset after its last record.
        let (Some(first), Some(last)) = (offset_in(&earliest), offset_in(&latest)) else {
            return Err(refused(format!("there is no partition {tp}")));
        };

        let current = committed.get(&tp).map(|c| c.offset);
        let wanted = match target {
            // If all records are older than the wanted time, the group continues after the last one.
            ResetTarget::Position(_) => {
                positions.get(&tp).copied().flatten().map_or(last, |found: FoundOffset| found.offset)
            }
            ResetTarget::Offset(offset) => *offset,
            ResetTarget::Shift(by) => {
                let Some(current) = current else {
                    return Err(refused(format!(
                        "--shift-by needs a committed offset, and group {group} has none for {tp}"
                    )));
                };
                current.saturating_add(*by)
            }
            ResetTarget::Current => current.unwrap_or(last),
            ResetTarget::File(file) => {
                // A line without a group applies to all groups.
                let for_this_group = file.get(&(group.to_owned(), tp.clone()));
                for_this_group.or_else(|| file.get(&(String::new(), tp.clone()))).copied().unwrap_or(last)
            }
        };

        let nearest = wanted.clamp(first, last);
        if nearest != wanted {
            eprintln!(
                "dibs: warning: {tp} has the offsets {first} to {last}, so {nearest} is used instead of {wanted}"
            );
        }
        offsets.insert(tp, nearest);
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exported_offsets_can_be_parsed() {
        let t = |p| TopicPartition::new("t", p);
        let one = vec![("g".to_owned(), BTreeMap::from([(t(0), 5), (t(1), 7)]))];
        assert_eq!(to_csv(&one), "\"t\",0,5\n\"t\",1,7\n");
        let parsed = parse_csv(&to_csv(&one)).unwrap();
        assert_eq!(parsed[&(String::new(), t(1))], 7);
        let two = vec![one[0].clone(), ("h".to_owned(), BTreeMap::from([(t(0), 1)]))];
        let parsed = parse_csv(&to_csv(&two)).unwrap();
        assert_eq!((parsed[&("g".to_owned(), t(0))], parsed[&("h".to_owned(), t(0))]), (5, 1));
        for invalid in ["t,0", "t,x,1", "t,0,y", "a,b,c,d,e"] {
            assert!(parse_csv(invalid).is_err(), "{invalid}");
        }
    }
}
