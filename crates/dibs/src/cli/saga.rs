//! `dibs saga`: checks and draws definitions, shows sagas of a server, and repairs them.

use std::{path::PathBuf, time::Duration};

use anyhow::Context;
use clap::{Subcommand, builder::PossibleValuesParser};
use dibs_api::sagas::{self as api, PausedTopic, Saga, SagaAction, SagaPage, SagaSelection, SagaStep};
use dibs_saga::SagaState;
use dibs_server::config::{EVENTS_TOPIC, accepted_hazards, check_sagas, read_sagas};
use serde_json::{Value, json};

use super::{
    api_client::{Answer, ApiClient, encode_segment},
    fields::format_value,
    local_time::local_time,
    outcome::{InvalidConfig, Refused},
    output::print_body,
    table::format_table,
};

/// `dibs saga …`
#[derive(Subcommand)]
pub(crate) enum SagaCommand {
    /// Validate a file with definitions, without a server
    Check {
        /// The file for `dibs serve --sagas`
        file: PathBuf,
        /// Destination of coupon events, as for `dibs serve`
        #[arg(long, env = "DIBS_EVENTS", value_name = "TOPIC|URL|off", default_value = EVENTS_TOPIC)]
        events: String,
        /// Allow these hazards, as for `dibs serve`
        #[arg(long, env = "DIBS_ACCEPT", value_name = "HAZARD", value_delimiter = ',')]
        accept: Vec<String>,
    },
    /// Print the definitions of a file as Mermaid diagrams
    Draw {
        /// The file for `dibs serve --sagas`
        file: PathBuf,
        /// Draw only this saga
        #[arg(long)]
        saga: Option<String>,
    },
    /// Start a saga, without checking its coupon
    Start {
        /// Name of the saga in the definitions
        saga: String,
        /// JSON object that the services get
        #[arg(default_value = "{}")]
        input: String,
        /// Idempotency key. A retry with the same key starts no second saga [default: random]
        #[arg(long)]
        key: Option<String>,
    },
    /// List sagas, the oldest first
    List {
        #[command(flatten)]
        filter: FilterArgs,
        /// Maximum number of sagas
        #[arg(long, default_value_t = 100)]
        limit: usize,
    },
    /// Show a saga with its complete history
    Show {
        /// ID of the saga
        id: String,
    },
    /// Resend the pending commands of sagas
    Retry(ActionArgs),
    /// Skip the pending commands, and continue
    Skip(ActionArgs),
    /// Mark the pending commands as done manually, or an unknown outcome as resolved
    Done(ActionArgs),
    /// Undo all steps of sagas
    Compensate(ActionArgs),
    /// Hold all commands to a topic, for example while its service is down
    Pause {
        /// Name of the topic, such as payments.commands
        topic: String,
    },
    /// Release the held commands to a topic, slowly at first
    Resume {
        /// Name of the topic
        topic: String,
    },
}

/// Selects sagas.
#[derive(clap::Args)]
pub(crate) struct FilterArgs {
    /// Only sagas with this name
    #[arg(long)]
    saga: Option<String>,
    /// Only sagas in this state
    #[arg(long, value_parser = PossibleValuesParser::new(SagaState::ALL.map(SagaState::name)))]
    state: Option<String>,
    /// Only sagas that wait for this step
    #[arg(long)]
    step: Option<String>,
    /// Only sagas whose last error contains this text
    #[arg(long, value_name = "TEXT")]
    error: Option<String>,
    /// Only sagas that started earlier, such as 30m or 2h
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    older_than: Option<Duration>,
}

/// One saga, or all that match.
#[derive(clap::Args)]
pub(crate) struct ActionArgs {
    /// ID of the saga. Without it, the filters select sagas
    id: Option<String>,
    #[command(flatten)]
    filter: FilterArgs,
    /// Change the selected sagas. Without it, the command only counts them. Not needed with an ID
    #[arg(long)]
    execute: bool,
}

impl FilterArgs {
    fn selection(&self) -> SagaSelection {
        SagaSelection {
            saga: self.saga.clone(),
            state: self.state.clone(),
            step: self.step.clone(),
            error: self.error.clone(),
            older_than_seconds: self.older_than.map(|age| age.as_secs()),
            ..SagaSelection::default()
        }
    }
}

/// Runs a subcommand of `dibs saga`.
pub(crate) fn run(command: &SagaCommand, api: &ApiClient) -> anyhow::Result<()> {
    match command {
        SagaCommand::Check { file, events, accept } => check(file, events, accept).context(InvalidConfig)?,
        SagaCommand::Draw { file, saga } => draw(file, saga.as_deref())?,
        SagaCommand::Start { saga, input, key } => {
            let input: Value =
                serde_json::from_str(input).context("the input is not JSON").context(InvalidConfig)?;
            let path = format!("/v1/sagas/{}", encode_segment(saga));
            let started = api.post(&path, key.as_deref(), &input)?.read()?;
            print(api, &started, |saga: &Saga| println!("{}", saga.id));
        }
        SagaCommand::List { filter, limit } => list(api, filter, *limit)?,
        SagaCommand::Show { id } => {
            let saga = api.get(&format!("/v1/sagas/{}", encode_segment(id)))?.read()?;
            print(api, &saga, print_history);
        }
        SagaCommand::Retry(args) => act(api, SagaAction::Retry, args)?,
        SagaCommand::Skip(args) => act(api, SagaAction::Skip, args)?,
        SagaCommand::Done(args) => act(api, SagaAction::Done, args)?,
        SagaCommand::Compensate(args) => act(api, SagaAction::Compensate, args)?,
        SagaCommand::Pause { topic } => pause(api, SagaAction::Pause, topic)?,
        SagaCommand::Resume { topic } => pause(api, SagaAction::Resume, topic)?,
    }
    Ok(())
}

/// Prints JSON if the user wants it, and otherwise text.
fn print<T>(api: &ApiClient, answer: &Answer<T>, as_text: impl FnOnce(&T)) {
    if api.json { println!("{}", answer.json) } else { as_text(answer) }
}

fn check(file: &std::path::Path, events: &str, accept: &[String]) -> anyhow::Result<()> {
    let definitions = read_sagas(file)?;
    // Only the server knows where its log is.
    let beside_log = None;
    for warning in check_sagas(&definitions, events, beside_log, &accepted_hazards(accept)?)? {
        eprintln!("warning: {warning}");
    }
    for definition in definitions {
        println!("{} version {}: {} steps", definition.name, definition.version, definition.steps.len());
    }
    Ok(())
}

fn draw(file: &std::path::Path, saga: Option<&str>) -> anyhow::Result<()> {
    let mut definitions = read_sagas(file).context(InvalidConfig)?;
    definitions.retain(|definition| saga.is_none_or(|name| name == &*definition.name));
    if definitions.is_empty() {
        return Err(Refused(format!("{} has no such saga", file.display())).into());
    }
    definitions.iter().for_each(|definition| print!("{}", definition.to_mermaid()));
    Ok(())
}

fn list(api: &ApiClient, filter: &FilterArgs, limit: usize) -> anyhow::Result<()> {
    let mut query = format!("/v1/sagas?limit={limit}");
    for (name, value) in json!(filter.selection()).as_object().into_iter().flatten() {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        query += &format!("&{name}={}", encode_segment(&value));
    }
    print(api, &api.get(&query)?.read()?, |page: &SagaPage| {
        print!("{}", table(&page.sagas));
        for PausedTopic { topic, waiting } in &page.paused_topics {
            println!("paused: {topic}, {waiting} sagas wait");
        }
        if page.matching > page.sagas.len() {
            println!("{} of {} sagas", page.sagas.len(), page.matching);
        }
    });
    Ok(())
}

fn table(sagas: &[Saga]) -> String {
    let or_dash = |text: &Option<String>| text.clone().filter(|text| !text.is_empty()).unwrap_or("-".into());
    let row = |saga: &Saga| {
        vec![
            saga.id.clone(),
            saga.state.name().into(),
            or_dash(&saga.step),
            local_time(saga.started_at),
            or_dash(&saga.describe_error()),
        ]
    };
    format_table(&["ID", "STATE", "STEP", "STARTED", "LAST ERROR"], &Vec::from_iter(sagas.iter().map(row)))
}

fn detail(entry: &SagaStep) -> String {
    let reply = entry.reply.as_ref().map(|reply| format_value("reply", reply));
    reply.or(entry.reason.clone()).or(entry.operator.clone()).unwrap_or_default()
}

fn print_history(saga: &Saga) {
    println!("{} (version {}): {}", saga.id, saga.version, saga.state.name());
    println!("input: {}", dibs_api::format_plain(&json!(saga.input)));
    let row = |entry: &SagaStep| {
        vec![
            local_time(entry.at),
            entry.step.clone(),
            entry.direction.name().into(),
            entry.event.name().into(),
            detail(entry),
        ]
    };
    let rows: Vec<_> = saga.history.iter().flatten().map(row).collect();
    print!("{}", format_table(&["TIME", "STEP", "DIRECTION", "EVENT", "DETAIL"], &rows));
    if let Some(attempts) = saga.omitted_attempts {
        println!("{attempts} further attempts are not shown");
    }
    if let (Some(true), Some(step)) = (saga.unknown_outcome, &saga.step) {
        println!(
            "Wait until the service of {step} has handled its backlog. Undo what it has done, and run `dibs saga done {}`. \
             To keep its effect, use skip instead of done",
            saga.id
        );
    }
}

/// Applies an operator's action to one saga, or to all that match a filter. For a filter without `--execute`,
/// only shows the first few that would change.
fn act(api: &ApiClient, action: SagaAction, args: &ActionArgs) -> anyhow::Result<()> {
    let send = |command: &api::SagaCommand| api.post("/v1/sagas", None, command)?.read::<SagaPage>();
    let selection = args.filter.selection();
    let mut command = api::SagaCommand { action, id: args.id.clone(), topic: None, dry_run: None, selection };
    let action = action.name();

    // One saga changes at once, without --execute.
    if let Some(id) = &args.id {
        let changed = send(&command)?;
        if changed.matching == 0 {
            let message = format!("{action} does not apply to the state of {id}. See `dibs saga show {id}`");
            return Err(Refused(message).into());
        }
        return print_body(api, &changed.json, |_| table(&changed.sagas));
    }

    command.selection.limit = Some(if args.execute { SagaSelection::MOST } else { 10 });
    if !args.execute {
        print(api, &send(&api::SagaCommand { dry_run: Some(true), ..command })?, |found| {
            print!("{}", table(&found.sagas));
            println!("{action} applies to {} sagas. Add --execute to change them", found.matching);
        });
        return Ok(());
    }

    // The server changes one page at a time. Each response counts only the sagas that remain, so the total
    // comes from the first one.
    let mut done = 0;
    let mut first_count = None;
    loop {
        let changed = send(&command)?;
        let total = *first_count.get_or_insert(changed.matching);
        done += changed.sagas.len();
        print(api, &changed, |_| println!("{action}: {done} of {total} sagas"));
        command.selection.after = changed.typed.next;
        if command.selection.after.is_none() {
            return Ok(());
        }
    }
}

fn pause(api: &ApiClient, action: SagaAction, topic: &str) -> anyhow::Result<()> {
    let selection = SagaSelection::default();
    let command = api::SagaCommand { action, id: None, topic: Some(topic.into()), dry_run: None, selection };
    let page = api.post("/v1/sagas", None, &command)?.read::<SagaPage>()?;
    print_body(api, &page.json, |_| format!("{}d {topic}\n", action.name()))
}
