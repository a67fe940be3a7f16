//! `dibs erase`: replaces user ids by aliases in the log and the ledger (docs/privacy.md).

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, bail};
use dibs_backup::{Known, Scratch, Source, Target, is_copy};
use dibs_erasure::{Erased, Eraser, Request};
use dibs_flow::CLAIMS_TOPIC;
use dibs_log::folder::{COPIED_TOPICS_FILE, TOPICS_FILE};
use dibs_model::UserId;
use dibs_server::{config::read_coupon_table, data, memory, socket};
use dibs_sql::DatabaseUrl;

use super::{
    config_file::ConfigFile,
    confirm::Confirm,
    ledger::LedgerLogin,
    outcome::{InvalidConfig, Outcome},
    table::format_table,
};

/// `dibs erase`
#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("whom").required(true).multiple(true))]
pub(crate) struct EraseCommand {
    #[command(flatten)]
    request: RequestArgs,

    /// Data directory. A server that uses it pauses for the erasure. A node erases in its whole cluster
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", default_value = "dibs-data")]
    pub(super) data: PathBuf,

    /// The folder is a copy of a cluster whose nodes are stopped. You then replace the cluster's topics by it
    /// (docs/privacy.md)
    #[arg(long)]
    cluster_copy: bool,

    /// URL of the ledger, as for `dibs serve`. A running server uses its own
    /// [default: ledger.db in the data directory]
    #[arg(long, env = "DIBS_LEDGER", value_name = "URL", hide_env_values = true)]
    ledger: Option<String>,

    #[command(flatten)]
    login: LedgerLogin,

    #[command(flatten)]
    confirm: Confirm,

    #[command(flatten)]
    _config: ConfigFile,
}

/// Whose ids are erased.
#[derive(Clone, clap::Args)]
struct RequestArgs {
    /// Erase this user in all campaigns. Can be repeated
    #[arg(long, value_name = "USER", group = "whom")]
    user: Vec<String>,

    /// Erase all users of this closed campaign. Can be repeated
    #[arg(long, value_name = "ID", group = "whom")]
    campaign: Vec<String>,

    /// Erase all users of the campaigns that closed at least this many days ago
    #[arg(long, value_name = "DAYS", group = "whom")]
    after_days: Option<u16>,

    /// JSON field with a user ID in sagas and dead-lettered records, in addition to user, userId and user_id.
    /// Can be repeated
    #[arg(long, value_name = "NAME")]
    member: Vec<String>,

    /// In a Kafka cluster: delete all records of this topic up to the last one that names the users, such as
    /// the events in dibs.coupons. Can be repeated
    #[arg(long, value_name = "TOPIC")]
    truncate: Vec<String>,

    /// Show what would be erased, and change nothing. With the log on disk, it needs a backup or a stopped
    /// server
    #[arg(long)]
    dry_run: bool,
}

impl From<RequestArgs> for Request {
    fn from(RequestArgs { user, campaign, after_days, member, truncate, dry_run }: RequestArgs) -> Request {
        Request { user, campaign, after_days, member, truncate, dry_run }
    }
}

pub(crate) fn run(command: &EraseCommand) -> anyhow::Result<Outcome> {
    command.check().context(InvalidConfig)?;
    let request = Request::from(command.request.clone());
    warn_about_results(&command.data);
    if !request.dry_run {
        let folder = command.data.display();
        command
            .confirm
            .ask(|| Ok(format!("Erase user ids in {folder} permanently? --dry-run shows which.")))?;
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let erased = runtime.block_on(async {
        let Some(server) = socket::connect(&command.data)? else {
            return erase_without_server(command, &request).await;
        };
        if !request.dry_run {
            eprintln!("The running server was asked to erase. Ctrl-C does not stop it.");
        }
        socket::ask(server, &request).await
    })?;
    Ok(print(&erased))
}

/// Says which counts of the results an erasure will lose.
fn warn_about_results(folder: &Path) {
    let Some(file) = memory::coupon_table_file(folder) else { return };
    match read_coupon_table(&file).map(|table| table.erasure_warning()) {
        Ok(None) => {}
        Ok(Some(warning)) => eprintln!("Warning: {warning}."),
        Err(_) => eprintln!(
            "Warning: {} cannot be read. If the key of your coupon table has the user id, the results will count the coupons of \
             erased winners as unknown.",
            file.display()
        ),
    }
}

/// Erases directly in a data directory that no server uses.
async fn erase_without_server(command: &EraseCommand, request: &Request) -> anyhow::Result<Erased> {
    dibs_server::check_clock(&command.data)?;

    // Opening a backup for writing would start a recovery from it, so a dry run gets a copy.
    let needs_copy = request.dry_run && is_copy(&command.data);
    let scratch = if needs_copy { Some(copy_of(&command.data)?) } else { None };
    let folder = scratch.as_ref().map_or(&*command.data, Scratch::path);

    let eraser = command.eraser(folder, request).context(InvalidConfig)?;
    let _backups = eraser.hold_backups().await?;
    // Withdrawing the personal links of users needs a running server, so a folder that can have some is
    // rejected.
    if !request.user.is_empty() && scratch.is_none() && !command.cluster_copy {
        if !request.dry_run {
            eraser.finish_interrupted().await?;
        }
        eraser.refuse_links()?;
    }

    let mut erased = eraser.erase(request).await?;
    // A ledger that was not erased counts as a place where ids are left, so the command fails.
    if let Some(used) = memory::other_ledger(folder, &eraser.url)
        && !request.dry_run
    {
        erased.result += &format!(
            "\nThe last server wrote to {used}, which may keep the ids. Erase again with that --ledger."
        );
        erased.report.entry(used).or_default().left += 1;
    }
    Ok(erased)
}

fn copy_of(folder: &Path) -> anyhow::Result<Scratch> {
    let scratch = Scratch::new(folder)?;
    let mut target = Target::open(scratch.path())?;
    Source::new(folder, None, Known::default()).round(&mut |step| target.apply(step))?;
    // It is not continued, so it needs no records from the ledger.
    dibs_backup::take_over(scratch.path())?;
    dibs_backup::forget_restore(scratch.path())?;
    Ok(scratch)
}

impl EraseCommand {
    /// Rejects what cannot work.
    fn check(&self) -> anyhow::Result<()> {
        self.request
            .user
            .iter()
            .try_for_each(|user| UserId::check(user).map_err(|error| anyhow!("--user: {error}")))?;
        let folder = self.data.display();
        let log = self.data.join(TOPICS_FILE).metadata();
        let owner = log
            .with_context(|| format!("{folder} is not a data directory that you can read: set --data"))?
            .uid();
        if owner != rustix::process::geteuid().as_raw() {
            bail!(
                "the new files would belong to you, and the server could not read them. Run this as the owner of {folder}: sudo -u '#{owner}' dibs erase …"
            );
        }
        Ok(())
    }

    /// Prepares the erasure in a folder without a server.
    fn eraser(&self, folder: &Path, request: &Request) -> anyhow::Result<Eraser> {
        if self.data.join(COPIED_TOPICS_FILE).exists() && !self.cluster_copy {
            bail!(
                "{} is a copy of the log of a cluster, which would keep the ids. Run this beside a running node, with its --data",
                self.data.display()
            );
        }
        request.check_without_kafka()?;

        let url = match &self.ledger {
            Some(url) => url.parse().map_err(|error| anyhow!("--ledger: {error}"))?,
            None => memory::default_ledger(folder)?,
        };
        if matches!(&url, DatabaseUrl::Sqlite(file) if !file.is_file()) {
            bail!("the ledger {url} does not exist: set --ledger as for `dibs serve`");
        }

        // Rejects the ledger of another data directory. A list of topics beside a ledger shows that it lies
        // in a data directory, and the path of that list shows in which one.
        if let DatabaseUrl::Sqlite(file) = &url
            && file.with_file_name(TOPICS_FILE).exists()
            && file.with_file_name(TOPICS_FILE).canonicalize()?
                != self.data.join(TOPICS_FILE).canonicalize()?
            && let Some(used) = memory::other_ledger(&self.data, &url)
        {
            bail!(
                "{url} belongs to another data directory. The coupons of {} are in {used}",
                self.data.display()
            );
        }

        Ok(data::eraser(folder, url, self.login.password()?))
    }
}

/// Prints how many records were erased in each topic. The outcome is a failure if any still contain an id.
fn print(Erased { report, result }: &Erased) -> Outcome {
    let rows: Vec<_> = report
        .iter()
        .map(|(topic, records)| vec![topic.clone(), records.erased.to_string(), records.left.to_string()])
        .collect();
    if rows.is_empty() {
        println!("No record names these users.");
    } else {
        print!("{}", format_table(&["TOPIC", "ERASED", "LEFT"], &rows));
    }
    println!("{result}");

    if report.values().all(|records| records.left == 0) {
        return Outcome::Success;
    }

    println!("LEFT counts records and files that still contain the id, or cannot be read.");
    println!(
        "In sagas and dead letters, name the JSON field with --member. Other topics need a retention.ms, or --truncate in a cluster."
    );
    if report.get(CLAIMS_TOPIC).is_some_and(|records| records.left > 0) {
        println!(
            "In {CLAIMS_TOPIC}, the id is in a text that people have chosen, such as a title, a note or the name of a till. The log keeps it."
        );
    }
    Outcome::Failure
}
