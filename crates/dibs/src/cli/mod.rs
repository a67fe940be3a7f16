//! The command line. Each command has its own module.

mod api_client;
mod audit;
mod backup;
mod broker;
mod campaign;
mod config_file;
mod confirm;
mod coupon;
mod demo;
mod differences;
mod dry_run;
mod durations;
mod erase;
mod fields;
mod help;
mod kafka;
mod key;
mod ledger;
mod local_time;
mod log_lines;
mod metrics_listener;
mod migrate;
mod outcome;
mod output;
mod plan;
mod preview;
pub(crate) mod process;
mod receipt;
mod reconcile;
mod relay;
mod replay;
mod rush;
mod saga;
mod schema;
mod secret;
mod secret_variables;
mod serve;
mod status;
mod suggestions;
mod table;
mod take_over;
mod unknown_variables;
mod variables;

use std::{ffi::OsStr, process::ExitCode};

use clap::{CommandFactory, Parser, Subcommand};

use api_client::ApiClient;
use kafka::ConnectionArgs;
use log_lines::LogFormat;
use outcome::{Outcome, exit_code};
use variables::EmptyVariables;

/// First-come-first-served events that never oversell.
///
/// Start with `dibs demo`. It starts a server on this machine, and 100,000 users claim 1,000 coupons. Then it
/// checks that exactly 1,000 coupons were issued.
///
/// Every duration takes a unit, such as 500ms, 90s, 10m, 2h or 7d.
///
/// Exit codes: 0 success; 1 the server rejected the request, or a check failed; 2 invalid arguments or
/// configuration; 3 any other error.
#[derive(Parser)]
#[command(version, about, max_term_width = help::MAX_WIDTH)]
pub(crate) struct Dibs {
    #[command(subcommand)]
    command: Command,

    /// Write more log messages to stderr. Use -vv for all messages, or RUST_LOG to select them by module
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    verbose: u8,

    /// Format of the log messages on stderr. json writes one object per line
    #[arg(long, env = "DIBS_LOG_FORMAT", value_name = "FORMAT", default_value = "text", global = true)]
    log_format: LogFormat,

    /// Found by the parser, before logging is set up.
    #[arg(skip)]
    warnings: Vec<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Run the server: HTTP API, console, event log and coupon database
    Serve(Box<serve::ServeCommand>),
    /// Run only the embedded event log, as a Kafka broker with one node
    Broker(broker::BrokerCommand),
    /// Try Dibs with a temporary server and simulated users. Some users claim too early or twice, and some
    /// connections are dropped on purpose. The demo then checks that exactly the right coupons were issued
    Demo(demo::DemoCommand),
    /// Show a server's health, running campaigns, backlog and problems
    ///
    /// Checks the ledger, event delivery, intake topics, draws, sagas, dead-letter topics, disk space, clock,
    /// TLS certificate, logins, and the age of the latest backup if there is one. It also runs the pre-launch
    /// checks of the 10 campaigns that open next. In a cluster, run it for each node. If the server has API
    /// keys, use one with the role operator or admin.
    ///
    /// The exit code is 0 only if the server is ready, every check has run, and nothing needs attention. It
    /// is 3 if the server is unreachable, and otherwise 1.
    Status(ApiClient),
    /// Create, show and change campaigns
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Campaign {
        #[command(subcommand)]
        command: campaign::CampaignCommand,
        #[command(flatten)]
        api: ApiClient,
    },
    /// Claim a coupon for a user
    Claim(coupon::ClaimCommand),
    /// Show, redeem and cancel coupons
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Coupon {
        #[command(subcommand)]
        command: coupon::CouponCommand,
        #[command(flatten)]
        api: ApiClient,
    },
    /// Create, list and revoke API keys
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Key {
        #[command(subcommand)]
        command: key::KeyCommand,
        #[command(flatten)]
        api: ApiClient,
    },
    /// Validate, show and repair sagas (multi-step workflows)
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Saga {
        #[command(subcommand)]
        command: saga::SagaCommand,
        #[command(flatten)]
        api: ApiClient,
    },
    /// Load-test a server, and verify the coupons that it issues. The coupons are real, so use a test
    /// installation
    Rush(Box<dibs_rush::RushArgs>),
    /// Check the ledger (coupon database) against the log. Replays all claims, and can also check receipts
    Audit(audit::AuditCommand),
    /// Rebuild the ledger from the log in an empty database
    Replay(replay::ReplayCommand),
    /// Back up the log, the SQLite ledger and the keys. The server can keep running
    Backup(backup::BackupCommand),
    /// Restore a data directory from backups
    Restore(backup::RestoreCommand),
    /// Recover lost wins after a failover or a restore
    #[command(subcommand_required = true, arg_required_else_help = true)]
    TakeOver {
        #[command(subcommand)]
        command: take_over::TakeOverCommand,
        #[command(flatten)]
        api: ApiClient,
    },
    /// Erase user ids from the log and the ledger
    Erase(erase::EraseCommand),
    /// Move the log between a data directory and a cluster. A cluster's log is in a database or in Kafka
    Migrate(migrate::MigrateCommand),
    /// Print the SQL that creates or upgrades the tables. An administrator runs it if Dibs has no DDL rights
    Schema(schema::SchemaCommand),
    /// Find the rows that differ between two tables. They can be in different databases
    Reconcile(Box<reconcile::ReconcileCommand>),
    /// Publish the outbox table of any service to Kafka or to a webhook, at least once
    Relay(Box<relay::RelayCommand>),
    /// Verify receipts without a server
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Receipt {
        #[command(subcommand)]
        command: receipt::ReceiptCommand,
    },
    /// Manage topics, like kafka-topics.sh
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Topic {
        #[command(subcommand)]
        command: kafka::topic::TopicCommand,
        #[command(flatten)]
        connection: ConnectionArgs,
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
    },
    /// Send lines of text as records, like kafka-console-producer.sh
    Produce(kafka::produce::ProduceCommand),
    /// Print records, like kafka-console-consumer.sh
    Consume(kafka::consume::ConsumeCommand),
    /// Manage consumer groups, like kafka-consumer-groups.sh
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Group {
        #[command(subcommand)]
        command: kafka::group::GroupCommand,
        #[command(flatten)]
        connection: ConnectionArgs,
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
    },
    /// Inspect and replay dead-letter topics (DLT, DLQ). Their names end with -dlt, and they hold records
    /// that consumers could not process
    #[command(subcommand_required = true, arg_required_else_help = true)]
    DeadLetter {
        #[command(subcommand)]
        command: kafka::dead_letter::DeadLetterCommand,
        #[command(flatten)]
        connection: ConnectionArgs,
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
    },
    /// Measure the throughput and latency of a Kafka cluster
    #[command(subcommand_required = true, arg_required_else_help = true)]
    Perf {
        #[command(subcommand)]
        command: kafka::perf::PerfCommand,
        #[command(flatten)]
        connection: ConnectionArgs,
        /// Print JSON
        #[arg(long, global = true)]
        json: bool,
    },
    /// Transform the dead letters on standard input. Dibs starts this process itself, because a filter may
    /// never end
    #[command(name = dibs_dead_letters::FILTER_COMMAND, hide = true)]
    TransformDeadLetters,
    /// Print a completion script for a shell
    Completions {
        /// One of bash, elvish, fish, powershell or zsh
        shell: clap_complete::Shell,
    },
}

/// Returns all commands, with the rules that they share.
fn command_tree() -> clap::Command {
    command_tree_for(None)
}

/// Like [`command_tree`], but if `first_argument` names a command, the others are empty. Parsing copies the
/// tree several times, which would take most of a short command's time.
fn command_tree_for(first_argument: Option<&OsStr>) -> clap::Command {
    let mut root = Dibs::command();
    if let Some(chosen) =
        first_argument.filter(|name| root.get_subcommands().any(|command| command.get_name() == *name))
    {
        root = root.mut_subcommands(|command| {
            if command.get_name() == chosen {
                command
            } else {
                clap::Command::new(command.get_name().to_owned())
            }
        });
    }
    durations::accept_units(dry_run::add_flags(root))
}

/// Parses the command line. Invalid arguments end the process with exit code 2.
pub(crate) fn parse_args() -> Dibs {
    // Arguments that are not UTF-8 can only be paths, so they need no rewriting.
    let args: Option<Vec<String>> = std::env::args_os().map(|arg| arg.into_string().ok()).collect();
    let empty = EmptyVariables::find();
    let parsed = match args {
        Some(args) => {
            let args = kafka::rewrite_action_flags(args);
            empty.parse(&args).map_err(|error| outcome::name_variable(error, &args))
        }
        None => empty.parse(&std::env::args_os().collect::<Vec<_>>()),
    };
    parsed.map_err(outcome::advise_on_flag).unwrap_or_else(|error| outcome::hide_password(error).exit())
}

/// Runs the command, prints its error if it fails, and returns the exit code.
pub(crate) fn run(dibs: Dibs) -> ExitCode {
    let is_server = matches!(dibs.command, Command::Serve(_) | Command::Broker(_));
    log_lines::write_to_stderr(dibs.verbose, is_server, dibs.log_format);
    process::exit_on_closed_output();
    dibs.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    match dispatch(dibs.command, dibs.verbose > 0) {
        Ok(Outcome::Success) => ExitCode::SUCCESS,
        Ok(Outcome::Failure) => ExitCode::from(1),
        Err(error) => {
            log_lines::print(tracing::Level::ERROR, "dibs: ", &dibs_server::message(&error));
            ExitCode::from(exit_code(&error))
        }
    }
}

/// Runs a command. Those that can end in a failure without an error return their own outcome.
fn dispatch(command: Command, verbose: bool) -> anyhow::Result<Outcome> {
    match command {
        Command::Serve(command) => serve::run(&command)?,
        Command::Broker(command) => broker::run(&command)?,
        Command::Demo(command) => return demo::run(&command, verbose),
        Command::Campaign { command, api } => campaign::run_campaign(&command, &api)?,
        Command::Status(api) => return status::run(&api),
        Command::Claim(command) => coupon::run_claim(&command)?,
        Command::Coupon { command, api } => coupon::run_coupon(&command, &api)?,
        Command::Key { command, api } => key::run(&command, &api)?,
        Command::Saga { command, api } => saga::run(&command, &api)?,
        Command::Rush(args) => return rush::run(*args),
        Command::Audit(command) => return audit::run(&command),
        Command::Replay(command) => replay::run(command)?,
        Command::Backup(command) => backup::back_up(&command)?,
        Command::Restore(command) => backup::restore(&command)?,
        Command::TakeOver { command, api } => return take_over::run(&command, &api),
        Command::Erase(command) => return erase::run(&command),
        Command::Migrate(command) => migrate::run(&command)?,
        Command::Schema(command) => schema::run(&command)?,
        Command::Reconcile(command) => return reconcile::run(&command),
        Command::Relay(command) => return relay::run(*command),
        Command::Receipt { command } => return receipt::run(&command),
        Command::Topic { command, connection, json } => kafka::topic::run(&command, &connection, json)?,
        Command::Produce(command) => return kafka::produce::run(&command),
        Command::Consume(command) => kafka::consume::run(&command)?,
        Command::Group { command, connection, json } => {
            return kafka::group::run(&command, &connection, json, verbose);
        }
        Command::DeadLetter { command, connection, json } => {
            kafka::dead_letter::run(&command, &connection, json)?;
        }
        Command::Perf { command, connection, json } => kafka::perf::run(&command, &connection, json)?,
        Command::TransformDeadLetters => dibs_dead_letters::run_filter_process()?,
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut command_tree(), "dibs", &mut std::io::stdout());
        }
    }
    Ok(Outcome::Success)
}
