//! `dibs dead-letter`: shows records that consumers could not process, and sends them back to their topics.

use clap::Subcommand;
use dibs_api::events::{ReceivingGroup, ReplayExample, Replayed};
use dibs_client::{Cluster, TopicDescription};
use dibs_dead_letters::{
    DryRun, Filter, Group, Groups, Letter, Letters, Limits, Order, Outcome as Handling, Replay, ReplayError,
    Transform, TransformError, dead_letter_topics, format_time, is_known_topic,
};
use serde_json::json;

use super::{
    connection::{ConnectionArgs, block_on, split_pair},
    error::{invalid_args, refused, with_exit_code},
    output::{print, print_execute_hint, print_json},
    select::{all_topics, find_topic, unknown_topic},
    time::parse_datetime,
};
use crate::cli::table::format_table;

/// Longest part of a message or value in a table, in characters.
const CELL_CHARS: usize = 60;

/// `dibs dead-letter …`
#[derive(Subcommand)]
pub(crate) enum DeadLetterCommand {
    /// Count dead-lettered records by original topic and cause
    List {
        #[command(flatten)]
        selection: Selection,
    },
    /// Print dead-lettered records with their cause
    Show {
        #[command(flatten)]
        selection: Selection,
        /// Stop after this number of records
        #[arg(long, value_name = "N", default_value_t = 10)]
        limit: usize,
    },
    /// Send dead-lettered records back to their original topics. Keeps their order, and sends each once.
    /// Without --execute, only prints them and the consumer groups that will receive them
    Replay {
        #[command(flatten)]
        selection: Selection,
        /// Maximum number of records per second
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        rate: Option<u32>,
        /// Transform each value with a jq filter, such as '.amount |= tonumber'. Without --execute, previews
        /// ten records
        #[arg(long, value_name = "FILTER")]
        transform: Option<String>,
        /// Send the records instead of doing a dry run
        #[arg(long)]
        execute: bool,
    },
    /// Discard dead-lettered records. They are no longer shown or replayed. Without --execute, only prints
    /// them
    Drop {
        #[command(flatten)]
        selection: Selection,
        /// Discard the records instead of doing a dry run
        #[arg(long)]
        execute: bool,
    },
}

/// Flags that select dead letters.
#[derive(clap::Args)]
pub(crate) struct Selection {
    /// Name of a topic, such as orders or orders-dlt. Can be repeated [default: all dead-letter topics]
    #[arg(long, value_name = "TOPIC")]
    topic: Vec<String>,
    /// Only records with this text in their exception's class or message
    #[arg(long, value_name = "TEXT")]
    cause: Option<String>,
    /// Only records with this key
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Only records with this header. Can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    header: Vec<String>,
    /// Only records since this time, such as 2026-07-01T12:00:00+09:00. A time without a zone is UTC
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only records before this time. A time without a zone is UTC
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
}

impl Selection {
    fn filter(&self) -> anyhow::Result<Filter> {
        let time = |flag, text: &Option<String>| {
            text.as_deref().map(|text| parse_datetime(flag, text)).transpose().map_err(invalid_args)
        };
        let header = |pair: &String| {
            split_pair(pair, "--header").map(|(name, value)| (name.to_owned(), value.to_owned()))
        };
        Ok(Filter {
            scope: None,
            topics: self.topic.clone(),
            cause: self.cause.clone(),
            key: self.key.clone(),
            headers: self.header.iter().map(header).collect::<Result<_, _>>()?,
            from: time("--since", &self.since)?,
            to: time("--until", &self.until)?,
        })
    }

    /// Returns the dead-letter topics of the selected topics, or all if none is selected. For a replay, each
    /// selected topic must still exist.
    async fn topics(&self, cluster: &Cluster, is_replay: bool) -> anyhow::Result<Vec<TopicDescription>> {
        let all = all_topics(cluster).await?;
        if self.topic.is_empty() {
            return Ok(dead_letter_topics(&all, None));
        }

        let mut found = Vec::new();
        for name in &self.topic {
            let topics = dead_letter_topics(&all, Some(name));
            if topics.is_empty() {
                // If the topic itself does not exist, this fails and suggests a similar name.
                find_topic(cluster, name).await?;
                return Err(refused(format!("topic {name} has no dead letters: there is no {name}-dlt")));
            }

            if !is_known_topic(&all, name) {
                let error = unknown_topic(cluster, name).await;
                if is_replay {
                    return Err(error);
                }
                // The records of a deleted topic can still be shown and dropped.
                eprintln!("dibs: warning: {error}");
            }
            found.extend(topics);
        }

        found.sort_by(|a, b| a.name.cmp(&b.name));
        found.dedup();
        Ok(found)
    }
}

/// Runs a subcommand of `dibs dead-letter`. A "letter" is a dead-lettered record.
pub(crate) fn run(
    command: &DeadLetterCommand,
    connection: &ConnectionArgs,
    json: bool,
) -> anyhow::Result<()> {
    let (DeadLetterCommand::List { selection }
    | DeadLetterCommand::Show { selection, .. }
    | DeadLetterCommand::Replay { selection, .. }
    | DeadLetterCommand::Drop { selection, .. }) = command;

    // Reports invalid arguments before connecting.
    let filter = selection.filter()?;
    let properties = connection.properties()?;

    block_on(async {
        let cluster = connection.connect(properties).await?;

        let is_replay = matches!(command, DeadLetterCommand::Replay { .. });
        let topics = selection.topics(&cluster, is_replay).await?;
        let order = if is_replay { Order::OriginalTime } else { Order::Partitions };
        let mut letters =
            Letters::open(&cluster, &topics, filter, order, None).await.map_err(with_exit_code)?;

        match command {
            DeadLetterCommand::List { .. } => {
                let mut groups = Groups::new(usize::MAX);
                while let Some(next) = letters.next().await.map_err(with_exit_code)? {
                    groups.extend(&next);
                }
                print_groups(&groups, json)
            }
            DeadLetterCommand::Show { limit, .. } => show(&mut letters, *limit, json).await,
            DeadLetterCommand::Replay { rate, transform, execute, .. } => {
                let transform = match transform {
                    Some(filter) => Some(Transform::new(filter).await.map_err(|e| explain(e.into()))?),
                    None => None,
                };
                if *execute {
                    replay(&cluster, &mut letters, transform.as_ref(), *rate, json).await
                } else {
                    preview(&cluster, &mut letters, transform.as_ref(), json).await
                }
            }
            DeadLetterCommand::Drop { execute, .. } => drop_letters(&mut letters, *execute, json).await,
        }
    })
}

async fn show(letters: &mut Letters, limit: usize, json: bool) -> anyhow::Result<()> {
    let mut shown = Vec::new();
    while shown.len() < limit
        && let Some(next) = letters.next().await.map_err(with_exit_code)?
    {
        shown.extend(next);
    }
    shown.truncate(limit);
    if json {
        return print_json(&json!(Vec::from_iter(shown.iter().map(Letter::shown))));
    }
    shown.iter().try_for_each(print_letter)
}

/// Sends the records to their original topics.
async fn replay(
    cluster: &Cluster,
    letters: &mut Letters,
    transform: Option<&Transform>,
    rate: Option<u32>,
    json: bool,
) -> anyhow::Result<()> {
    let handled = letters.handled();
    let mut replay = Replay::new(cluster, &handled, transform, rate);
    let mut groups = Groups::new(usize::MAX);
    let limits = Limits { letters: usize::MAX, end: None };
    let replayed = replay.run(letters, limits, &mut |sent| groups.extend(sent)).await;
    if let Some(error) = replayed.error {
        return Err(explain(error).context(format!("{} dead letters were replayed, then", replayed.count)));
    }
    print_result("replayed", &groups, true, json)
}

/// Shows what a replay would do.
async fn preview(
    cluster: &Cluster,
    letters: &mut Letters,
    transform: Option<&Transform>,
    json: bool,
) -> anyhow::Result<()> {
    let mut groups = Groups::new(usize::MAX);
    let mut dry_run = DryRun::default();
    while let Some(next) = letters.next().await.map_err(with_exit_code)? {
        for letter in next {
            groups.add(&letter);
            dry_run.add(letter, usize::MAX);
        }
    }
    let result = dry_run.finish(cluster, transform).await.map_err(|e| explain(e.into()))?;
    if json {
        return print_json(&json!(result));
    }
    print_groups(&groups, false)?;
    print_delivery(&result)?;
    result.examples.iter().flatten().try_for_each(print_example)?;
    print_execute_hint(false);
    Ok(())
}

/// Prints how many records a replay would send, and to which consumer groups.
fn print_delivery(result: &Replayed) -> anyhow::Result<()> {
    print(&format!("\nRecords to replay: {}\n", result.replayed))?;
    if let Some(duplicates @ 1..) = result.duplicates {
        print(&format!("Duplicates of these records, which are not sent: {duplicates}\n"))?;
    }
    let cells =
        |row: &ReceivingGroup| vec![row.topic.clone(), row.group.clone(), row.dead_letters.to_string()];
    let rows = Vec::from_iter(result.consumer_groups.iter().flatten().map(cells));
    if !rows.is_empty() {
        print("Each consumer group receives all records of its topic, even if it did not fail:\n")?;
        print(&format_table(&["TOPIC", "GROUP", "DEAD LETTERS"], &rows))?;
    } else if result.replayed > 0 {
        print("No consumer group was found for these records.\n")?;
    }
    if let Some(error) = &result.consumer_groups_error {
        eprintln!("dibs: the list of consumer groups may be incomplete: {error}");
    }
    Ok(())
}

fn print_example(ReplayExample { letter, before, after, error }: &ReplayExample) -> anyhow::Result<()> {
    let before = before.0.as_deref().unwrap_or("null");
    let (name, after) = match after {
        Some(after) => ("after ", after.0.as_deref().unwrap_or("null")),
        None => ("error ", error.as_deref().unwrap_or_default()),
    };
    print(&format!("\n{letter}\n  before  {before}\n  {name}  {after}\n"))
}

/// Marks the records as discarded.
async fn drop_letters(letters: &mut Letters, execute: bool, json: bool) -> anyhow::Result<()> {
    let handled = letters.handled();
    let mut groups = Groups::new(usize::MAX);
    while let Some(next) = letters.next().await.map_err(with_exit_code)? {
        if execute {
            handled.add(&next, Handling::Dropped).await.map_err(with_exit_code)?;
        }
        groups.extend(&next);
    }
    print_result("dropped", &groups, execute, json)
}

/// Adds the exit code.
fn explain(error: ReplayError) -> anyhow::Error {
    match error {
        ReplayError::Kafka(error) => with_exit_code(error),
        ReplayError::Transform(error @ TransformError::Invalid(_)) => invalid_args(error.to_string()),
        ReplayError::Transform(TransformError::Process(error)) => error.into(),
        error => refused(error.to_string()),
    }
}

/// Prints what a command has changed, or would change.
fn print_result(done: &str, groups: &Groups, executed: bool, json: bool) -> anyhow::Result<()> {
    let count: u64 = groups.iter().map(|group| group.count).sum();
    if json {
        return print_json(&json!({ done: count, "executed": executed }));
    }
    print_groups(groups, false)?;
    if executed {
        print(&format!("{count} dead letters {done}.\n"))?;
    }
    print_execute_hint(executed);
    Ok(())
}

/// Prints one row for each original topic and cause.
fn print_groups(groups: &Groups, json: bool) -> anyhow::Result<()> {
    if json {
        return print_json(&json!(Vec::from_iter(groups.iter().map(Group::shown))));
    }

    let rows = Vec::from_iter(groups.iter().map(group_row));
    print(&format_table(&["TOPIC", "CAUSE", "COUNT", "FIRST", "LAST", "GROUPS", "LAST MESSAGE"], &rows))
}

fn group_row(group: &Group) -> Vec<String> {
    let consumer_groups = Vec::from_iter(group.consumer_groups.iter().map(String::as_str)).join(",");
    vec![
        group.topic.clone(),
        group.cause.clone(),
        group.count.to_string(),
        format_time(group.first),
        format_time(group.last),
        if consumer_groups.is_empty() { "-".to_owned() } else { shorten(&consumer_groups) },
        shorten(&group.message),
    ]
}

fn print_letter(letter: &Letter) -> anyhow::Result<()> {
    let text = |bytes: &Option<Vec<u8>>| {
        bytes.as_deref().map_or("null".into(), |bytes| String::from_utf8_lossy(bytes).into_owned())
    };
    let group = letter.consumer_group().map(|group| format!("  group    {group}\n")).unwrap_or_default();
    print(&format!(
        "{}  {}\n  cause    {}\n  message  {}\n{group}  key      {}\n  value    {}\n\n",
        letter.id(),
        format_time(letter.timestamp),
        letter.cause(),
        letter.message(),
        text(&letter.key),
        text(&letter.value),
    ))
}

/// The first line of a string, up to [`CELL_CHARS`].
fn shorten(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    match line.char_indices().nth(CELL_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}
