//! `dibs reconcile`: compares two sides, and repairs the differences.

mod metrics;
mod state;

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::{Context, ensure};
use dibs_reconcile::{
    Difference, Options, Outbox, Progress, ReconcileError, Report, Side, Statements, compare, execute,
    outbox_statements, repair_statements,
};
use serde_json::json;

use super::{
    local_time::local_time,
    outcome::{InvalidConfig, Outcome},
    table::format_table,
};
use metrics::Metrics;

/// `dibs reconcile`
#[derive(clap::Args)]
pub(crate) struct ReconcileCommand {
    /// The side with the correct rows: postgres://USER@HOST/DATABASE?table=TABLE&key=COLUMN, mysql://…,
    /// sqlite:FILE?table=…, kafka://HOST:PORT/TOPIC?key=FIELD, or http[s]://HOST:PORT?campaign=ID for the
    /// coupons of a Dibs server. If its times have no time zone, add the zone in which they were written:
    /// zone=Asia/Seoul. A key can have several columns, in the same order on both sides:
    /// key=member_id,policy_id
    #[arg(long, value_name = "URL")]
    left: Side,

    /// The side to check
    #[arg(long, value_name = "URL")]
    right: Side,

    /// Columns to compare besides the key, separated by commas. If a column has another name on the right:
    /// LEFT=RIGHT
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    columns: Vec<String>,

    /// Time after which differences are checked again, such as 5s. Rows that are being written are not
    /// differences
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = humantime::parse_duration)]
    settle: Duration,

    /// Repeat the comparison at this interval, such as 1m, until Ctrl-C
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    watch: Option<Duration>,

    /// After the first comparison, only compare rows that were changed since the last one. The column has the
    /// time of a row's last change; LEFT=RIGHT if its name differs. Needs --watch or --state. Once a day, it
    /// compares all rows, which finds deleted ones
    #[arg(long, value_name = "COLUMN")]
    since: Option<String>,

    /// File that remembers the last comparison for --since
    #[arg(long, value_name = "FILE", requires = "since")]
    state: Option<PathBuf>,

    /// Export the number of differences for Prometheus at this address
    #[arg(long, value_name = "ADDR:PORT", requires = "watch", value_parser = dibs_server::config::listen_address)]
    metrics: Option<SocketAddr>,

    /// Print SQL that repairs the right table
    #[arg(long, conflicts_with = "json", group = "repair")]
    sql: bool,

    /// Print SQL that sends the left rows again: it inserts an event for each of them into this table of the
    /// left database. TABLE?aggregatetype=TEXT&type=TEXT&set.COLUMN=VALUE
    #[arg(long, value_name = "TABLE", conflicts_with = "json", group = "repair")]
    outbox: Option<Outbox>,

    /// Run the SQL of --sql or --outbox in one transaction
    #[arg(long, requires = "repair")]
    execute: bool,

    /// Maximum number of rows that --sql or --outbox may change. If more differ, only a summary is printed
    #[arg(long, value_name = "ROWS", default_value_t = 1_000, requires = "repair")]
    max_changes: usize,

    /// Let --sql delete more than a third of the rows of the right table. Without it, such a repair is
    /// neither printed nor run
    #[arg(long, requires = "repair", conflicts_with = "outbox")]
    allow_mass_delete: bool,

    /// Print JSON
    #[arg(long)]
    json: bool,

    /// Password for the left database, or API key for the left server, if the URL has none
    #[arg(long, env = "DIBS_LEFT_PASSWORD", value_name = "TEXT", hide_env_values = true)]
    left_password: Option<String>,

    /// Password for the right database, or API key for the right server, if the URL has none
    #[arg(long, env = "DIBS_RIGHT_PASSWORD", value_name = "TEXT", hide_env_values = true)]
    right_password: Option<String>,
}

pub(crate) fn run(command: &ReconcileCommand) -> anyhow::Result<Outcome> {
    command.check().context(InvalidConfig)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(command.run())
}

impl ReconcileCommand {
    /// Rejects impossible combinations before a comparison that may take minutes.
    fn check(&self) -> anyhow::Result<()> {
        let tables = "a table in PostgreSQL, MySQL or MariaDB";
        ensure!(!self.sql || self.right.is_table(), "--sql repairs the right side, which must be {tables}");
        ensure!(self.outbox.is_none() || self.left.is_table(), "--outbox needs {tables} on the left");
        if self.since.is_some() {
            ensure!(self.left.is_table() && self.right.is_table(), "--since needs {tables} on both sides");
            let remembers = self.watch.is_some() || self.state.is_some();
            ensure!(remembers, "--since needs --watch, or --state FILE to remember the last comparison");
        }
        Ok(())
    }

    fn options(&self) -> Options {
        let pair = |column: &String| match column.split_once('=') {
            Some((left, right)) => (left.to_owned(), right.to_owned()),
            None => (column.clone(), column.clone()),
        };
        Options {
            columns: self.columns.iter().map(pair).collect(),
            settle: self.settle,
            passwords: (self.left_password.clone(), self.right_password.clone()),
            since: self.since.as_ref().map(pair),
            max_changes: Some(self.max_changes),
            allow_mass_delete: self.allow_mass_delete,
        }
    }

    /// Compares both sides once, or repeatedly with `--watch`, and prints or repairs the differences.
    async fn run(&self) -> anyhow::Result<Outcome> {
        let options = self.options();
        let metrics = match self.metrics {
            Some(address) => Some(Metrics::serve(address).await?),
            None => None,
        };

        // With a saved state, only the rows that have changed since then are compared.
        // The state file also says what was compared, so that it cannot be used for other tables or columns.
        let compared = state::describe(&self.left, &self.right, &options.columns);
        let mut progress: Option<Progress> = match &self.state {
            Some(file) => state::read(file, &compared).context(InvalidConfig)?,
            None => None,
        };

        loop {
            let mut outcome = Outcome::Failure;
            match compare(&self.left, &self.right, &options, progress.as_ref()).await {
                Ok(report) => {
                    outcome = self.handle(&options, &report).await?;
                    if let Some(metrics) = &metrics {
                        metrics.set(&report);
                    }
                    progress = report.progress;
                    if let Some(file) = &self.state {
                        state::write(file, &compared, progress.as_ref())?;
                    }
                }
                Err(error @ ReconcileError::Table(_)) => return Err(error).context(InvalidConfig),
                Err(error) if self.watch.is_some() && error.is_transient() => {
                    eprintln!("dibs: {error}. The comparison will be repeated");
                }
                Err(error) => return Err(error.into()),
            }

            match self.watch {
                Some(interval) => tokio::time::sleep(interval).await,
                None => return Ok(outcome),
            }
        }
    }

    /// Prints the differences. With `--sql` or `--outbox`, prints the statements that repair them instead,
    /// and runs those with `--execute`. The outcome is a failure as long as differences remain.
    async fn handle(&self, options: &Options, report: &Report) -> anyhow::Result<Outcome> {
        let differences = &report.differences;
        if !self.sql && self.outbox.is_none() {
            self.print(report);
            return Ok(if differences.is_empty() { Outcome::Success } else { Outcome::Failure });
        }
        // Standard output has only SQL.
        for line in self.describe_limits(report) {
            eprintln!("{line}");
        }
        if differences.is_empty() {
            return Ok(Outcome::Success);
        }

        // Events go to the outbox of the left side. A direct repair changes the right side.
        let Self { left, right, .. } = self;
        let statements = match &self.outbox {
            Some(outbox) => outbox_statements(left, right, options, outbox, differences).await,
            None => repair_statements(left, right, options, differences).await,
        };
        let statements = match statements {
            Err(ReconcileError::TooManyChanges { count, common }) => {
                eprintln!(
                    "{common}\nNothing was changed, because {count} rows differ and --max-changes is {}. Often the question is wrong \
                     then, and not the data. If all of them are wrong, add --max-changes {count}.",
                    self.max_changes
                );
                return Ok(Outcome::Failure);
            }
            Err(error @ ReconcileError::MassDelete { .. }) => {
                eprintln!(
                    "Nothing was changed in {right}, because {error}. Check that the left side is complete, and that the keys \
                     match. To delete these rows, add --allow-mass-delete."
                );
                return Ok(Outcome::Failure);
            }
            statements => statements?,
        };

        for statement in statements.iter() {
            println!("{statement}");
        }
        if !self.execute {
            eprintln!("Nothing was changed. Run it again with --execute to do it.");
            return Ok(Outcome::Failure);
        }
        self.execute_repair(&statements).await
    }

    /// Runs the repair statements: on the left side if they write events to its outbox, and otherwise on the
    /// right.
    async fn execute_repair(&self, statements: &Statements) -> anyhow::Result<Outcome> {
        let (changed, password) = match self.outbox {
            Some(_) => (&self.left, self.left_password.as_deref()),
            None => (&self.right, self.right_password.as_deref()),
        };
        let count = match execute(changed, password, statements).await {
            Err(error) if error.is_rejected() => {
                let advice = match self.outbox {
                    Some(_) => {
                        "If a column lacks its value, add &set.COLUMN=VALUE to --outbox. An id from a sequence needs that \
                         sequence as its default"
                    }
                    None => "Remove that cause, or run the other statements yourself",
                };
                anyhow::bail!("{error}. Nothing was changed. {advice}");
            }
            Err(error @ ReconcileError::StillDiffers { is_rolled_back, .. }) => {
                let effect = match is_rolled_back {
                    true => format!("Nothing was changed in {changed}"),
                    false => format!("The changes stay in {changed}, which has no transactions"),
                };
                eprintln!(
                    "{effect}: {error}. The type of the column or a trigger changes what is written. Correct that, or \
                     leave the column out of --columns."
                );
                return Ok(Outcome::Failure);
            }
            count => count?,
        };

        match self.outbox {
            Some(_) => eprintln!("{count} events were written to the outbox table."),
            None => eprintln!("{count} statements were executed in {changed}."),
        }
        // Entries of `statements` that were not executed are SQL comments about differences that need a
        // manual decision.
        Ok(if count == statements.len() { Outcome::Success } else { Outcome::Failure })
    }

    /// Prints how many rows each side has, and the differences, as a table or as JSON.
    fn print(&self, report: &Report) {
        let Report { left, right, differences, read, .. } = report;
        if self.json {
            let differences = Vec::from_iter(
                differences
                    .iter()
                    .map(|found| json!({ "key": found.key, "left": found.left, "right": found.right })),
            );
            let mut result = json!({ "left": left, "right": right, "only_changed": report.is_partial,
                "only_keys": self.columns.is_empty(), "rows_read": read, "differences": differences });
            if let Some(time) = report.full_at {
                result["last_full_comparison"] = time.to_string().into();
            }
            println!("{result}");
            return;
        }

        let rows = if report.is_partial { "changed rows" } else { "rows" };
        println!("{left} {rows} in {}", self.left);
        println!("{right} {rows} in {}", self.right);
        for line in self.describe_limits(report) {
            println!("{line}");
        }
        if differences.is_empty() {
            println!("no differences{}", if self.columns.is_empty() { " in the keys" } else { "" });
            return;
        }

        let rows = Vec::from_iter(differences.iter().map(difference_row));
        print!("{}", format_table(&["KEY", "DIFFERENCE", "LEFT", "RIGHT"], &rows));
        println!("{} differences, {read} rows read", differences.len());
    }

    /// Says what the comparison cannot have found: other values, and recently deleted rows.
    fn describe_limits(&self, report: &Report) -> Vec<String> {
        let mut lines = Vec::new();
        if self.columns.is_empty() {
            lines.push("only keys were compared. To compare values, add --columns".to_owned());
        }
        if let Some(time) = report.full_at {
            lines.push(format!("last full comparison: {}", local_time(format!("{time:.0}"))));
        }
        lines
    }
}

fn difference_row(difference: &Difference) -> Vec<String> {
    let Difference { key, left, right, .. } = difference;
    let what = match (left, right) {
        (_, 0) => "missing on the right",
        (0, _) => "missing on the left",
        _ if left == right => "other values",
        _ => "another number of rows",
    };
    vec![key.to_string(), what.to_owned(), left.to_string(), right.to_string()]
}
