//! `dibs perf consume`: measures how fast records can be read.

use std::{collections::BTreeMap, ops::ControlFlow, time::Duration};

use dibs_client::{
    Cluster, FetchedBatches, Fetcher, FetcherConfig, GroupMember, MemberConfig, OffsetReset, OffsetSpec,
    Properties, Rebalance, TopicPartition,
    batch::{Batch, Record},
};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::{
    super::{
        connection::ConnectionArgs,
        error::with_exit_code,
        member::{must_rejoin, next_rebalance},
        output::{print, print_json},
        select::{find_topic, topic_partitions},
        time::now_ms,
    },
    stats::BYTES_PER_MB,
};
use crate::cli::process::StopSignals;

/// `dibs perf consume`
#[derive(clap::Args)]
pub(crate) struct PerfConsume {
    /// Name of the topic
    #[arg(long, value_name = "TOPIC")]
    topic: String,
    /// Number of records to read
    #[arg(long, visible_alias = "num-records", value_name = "N")]
    messages: u64,
    /// Maximum number of bytes per partition and fetch request
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20)]
    fetch_size: i32,
    /// Read only new records instead of starting at the first one
    #[arg(long)]
    from_latest: bool,
    /// Stop if no record arrives for this number of milliseconds
    #[arg(long, value_name = "MS", default_value_t = 10_000)]
    timeout: u64,
    /// Omit the line with the column names
    #[arg(long)]
    hide_header: bool,
    /// Print one line per --reporting-interval instead of a summary
    #[arg(long)]
    show_detailed_stats: bool,
    /// Milliseconds between two lines of --show-detailed-stats
    #[arg(long, value_name = "MS", default_value_t = 5_000)]
    reporting_interval: u64,
    /// Join this consumer group, continue at its committed offsets, and commit the new ones
    /// [default: read all partitions without a group]
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
}

impl PerfConsume {
    /// Reads the topic, as a member of a group if one is given, and prints the throughput.
    pub(super) async fn run(
        &self,
        connection: &ConnectionArgs,
        mut properties: Properties,
        json: bool,
    ) -> anyhow::Result<()> {
        let mut config = FetcherConfig::new(&mut properties, None).map_err(with_exit_code)?;
        config.partition_max_bytes = self.fetch_size;
        config.reset = if self.from_latest { OffsetReset::Latest } else { OffsetReset::Earliest };
        let group = self.group.clone().or_else(|| properties.take("group.id"));
        let member_config = group.map(|group| MemberConfig::new(&group, &mut properties));
        let member_config = member_config.transpose().map_err(with_exit_code)?;

        let cluster = connection.connect(properties).await?;
        let topic = find_topic(&cluster, &self.topic).await?;
        if !self.hide_header && !json {
            print(if self.show_detailed_stats {
                "time, threadId, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec\n"
            } else {
                "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
                 rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n"
            })?;
        }

        let started = Instant::now();
        let start_ms = now_ms();
        let mut session = ReadSession {
            args: self,
            fetcher: Fetcher::new(cluster.clone(), config),
            cluster,
            stop_signals: StopSignals::new()?,
            uncommitted: BTreeMap::new(),
            totals: Totals::default(),
            last_record: started,
            last_report: Report { time: started, totals: Totals::default() },
            prints_reports: self.show_detailed_stats && !json,
        };
        match member_config {
            Some(config) => session.read_as_member(config).await?,
            None => {
                // `Err` is no failure here. It marks a position whose offset the fetcher must look up.
                session.fetcher.assign(topic_partitions(topic).map(|tp| (tp, Err(self.start_position()))));
                session.read(None).await?;
            }
        }

        // The wait after the last record does not count.
        let ReadSession { totals, last_record, last_report, .. } = &session;
        let seconds = (*last_record - started).as_secs_f64().max(1e-9);
        if json {
            print_json(&totals.to_json(seconds))
        } else if self.show_detailed_stats {
            print(&totals.format_since(last_report, *last_record))
        } else {
            print(&totals.format_summary(start_ms, seconds))
        }
    }

    fn start_position(&self) -> OffsetSpec {
        if self.from_latest { OffsetSpec::Latest } else { OffsetSpec::Earliest }
    }
}

struct ReadSession<'a> {
    args: &'a PerfConsume,
    cluster: Cluster,
    fetcher: Fetcher,
    stop_signals: StopSignals,
    /// Offset after the last read record of each partition, since the last commit.
    uncommitted: BTreeMap<TopicPartition, i64>,
    totals: Totals,
    /// Time at which the last records arrived.
    last_record: Instant,
    prints_reports: bool,
    last_report: Report,
}

/// A printed line of `--show-detailed-stats`.
struct Report {
    time: Instant,
    /// The totals at this time.
    totals: Totals,
}

impl ReadSession<'_> {
    /// Reads the partitions that the group assigns to this member.
    async fn read_as_member(&mut self, config: MemberConfig) -> anyhow::Result<()> {
        let group = config.group.clone();
        let mut member = GroupMember::new(self.cluster.clone(), config);
        let result = self.read_generations(&mut member, &group).await;
        // Commits and leaves even after an error, so that other members continue at once.
        let committed = self.commit(&member).await;
        let left = member.leave().await;
        result.and(committed)?;
        left.or_else(|e| if e.kafka().is_some() { Ok(()) } else { Err(with_exit_code(e)) })
    }

    /// Joins the group and reads. Joins again after each rebalance.
    async fn read_generations(&mut self, member: &mut GroupMember, group: &str) -> anyhow::Result<()> {
        let topics = [self.args.topic.clone()];
        loop {
            let join_started = Instant::now();
            let assigned = tokio::select! {
                result = member.join(&topics) => result.map_err(with_exit_code)?,
                () = self.stop_signals.recv() => return Ok(()),
            };
            self.totals.rebalance_time += join_started.elapsed();
            let committed = self.cluster.committed(group, Some(&assigned)).await.map_err(with_exit_code)?;
            let with_position = |tp: TopicPartition| {
                let committed = committed.get(&tp).map(|committed| committed.offset);
                (tp, committed.ok_or(self.args.start_position()))
            };
            self.fetcher.assign(assigned.into_iter().map(with_position).collect::<Vec<_>>());
            match self.read(Some(member)).await? {
                None => return Ok(()),
                Some(Rebalance::Wanted) => self.commit(member).await?,
                // The member was removed from the group. Other members read these records again.
                Some(Rebalance::Lost) => self.uncommitted.clear(),
                Some(Rebalance::Failed(error)) => return Err(with_exit_code(error)),
            }
        }
    }

    async fn commit(&mut self, member: &GroupMember) -> anyhow::Result<()> {
        match member.commit(&std::mem::take(&mut self.uncommitted)).await {
            Err(error) if !must_rejoin(&error) => Err(with_exit_code(error)),
            _ => Ok(()),
        }
    }

    /// Reads until all records have arrived, the timeout expires or Ctrl-C is pressed. Returns early if the
    /// group rebalances.
    async fn read(&mut self, mut member: Option<&mut GroupMember>) -> anyhow::Result<Option<Rebalance>> {
        let idle_timeout = Duration::from_millis(self.args.timeout);
        let mut last_record = Instant::now();
        while self.totals.records < self.args.messages {
            tokio::select! {
                biased;
                () = self.stop_signals.recv() => return Ok(None),
                rebalance = next_rebalance(&mut member) => return Ok(Some(rebalance)),
                fetched = self.fetcher.next() => {
                    self.count(&fetched.map_err(with_exit_code)?)?;
                    last_record = Instant::now();
                }
                () = sleep_until(last_record + idle_timeout) => {
                    eprintln!(
                        "dibs: stopped after {} of {} records, because no record arrived for {} ms (see --timeout)",
                        self.totals.records, self.args.messages, self.args.timeout
                    );
                    return Ok(None);
                }
            }
        }
        Ok(None)
    }

    /// Counts the fetched records, up to `--messages`. Prints a report if one is due.
    fn count(&mut self, fetched: &FetchedBatches) -> anyhow::Result<()> {
        let mut next = fetched.next;
        let totals = &mut self.totals;
        let count_record = |_: &Batch<'_>, record: &Record<'_>| {
            totals.records += 1;
            totals.bytes += (record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)) as u64;
            if totals.records < self.args.messages {
                return ControlFlow::Continue(());
            }
            next = record.offset as i64 + 1;
            ControlFlow::Break(())
        };
        fetched.for_each(count_record).map_err(with_exit_code)?;
        self.uncommitted.insert(fetched.partition.clone(), next);
        self.last_record = Instant::now();
        let since_report = self.last_record - self.last_report.time;
        if self.prints_reports && since_report.as_millis() as u64 >= self.args.reporting_interval {
            print(&self.totals.format_since(&self.last_report, self.last_record))?;
            self.last_report = Report { time: self.last_record, totals: self.totals };
        }
        Ok(())
    }
}

/// Totals since the start.
#[derive(Clone, Copy, Default)]
struct Totals {
    records: u64,
    /// Bytes of keys and values.
    bytes: u64,
    /// Time spent joining the group.
    rebalance_time: Duration,
}

impl Totals {
    fn megabytes(&self) -> f64 {
        self.bytes as f64 / BYTES_PER_MB
    }

    fn to_json(self, seconds: f64) -> serde_json::Value {
        json!({
            "records": self.records, "mb": self.megabytes(), "seconds": seconds,
            "records_per_second": self.records as f64 / seconds,
            "mb_per_second": self.megabytes() / seconds,
            "rebalance_seconds": self.rebalance_time.as_secs_f64(),
        })
    }

    /// Formats the summary line of Kafka's tool.
    fn format_summary(&self, start_ms: i64, seconds: f64) -> String {
        let mb = self.megabytes();
        let records = self.records as f64;
        let fetch_seconds = (seconds - self.rebalance_time.as_secs_f64()).max(1e-9);
        format!(
            "{}, {}, {mb:.4}, {:.4}, {records}, {:.4}, {}, {}, {:.4}, {:.4}\n",
            format_time(start_ms),
            format_time(start_ms + (seconds * 1000.0) as i64),
            mb / seconds,
            records / seconds,
            self.rebalance_time.as_millis(),
            (fetch_seconds * 1000.0) as i64,
            mb / fetch_seconds,
            records / fetch_seconds
        )
    }

    /// Formats a line of `--show-detailed-stats`: the totals, and the rates since the last report.
    fn format_since(&self, last: &Report, now: Instant) -> String {
        let seconds = (now - last.time).as_secs_f64().max(1e-9);
        format!(
            "{}, 0, {:.4}, {:.4}, {}, {:.4}\n",
            format_time(now_ms()),
            self.megabytes(),
            (self.megabytes() - last.totals.megabytes()) / seconds,
            self.records,
            (self.records - last.totals.records) as f64 / seconds
        )
    }
}

/// Formats milliseconds since 1970 like Kafka's tool, but in UTC.
fn format_time(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms).unwrap_or_default();
    let time = time.to_zoned_datetime(jiff::tz::TimeZone::UTC);
    format!("{}:{:03}", time.strftime("%Y-%m-%d %H:%M:%S"), time.millisecond())
}
