//! `dibs campaign apply`: creates or updates campaigns from files.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_api::campaigns::{Applied, ApplyResult};
use dibs_definition::toml_as_json;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};

use super::accept::Accept;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    differences::{as_written, format_changes},
    outcome::{InvalidConfig, Refused},
    output::print_body,
    plan,
    preview::Preview,
};

/// `dibs campaign apply`
#[derive(clap::Args)]
pub(crate) struct ApplyFiles {
    /// JSON or TOML file, or - for standard input. It has the fields of `POST /v1/campaigns`. JSON can be a
    /// list of campaigns
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    #[command(flatten)]
    accept: Accept,
    /// Show what would change and the resulting plan, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirm: Confirm,
}

/// One campaign of a file.
struct Definition<'a> {
    file: &'a Path,
    id: String,
    /// The original text, so that the server detects duplicate fields.
    json: String,
}

/// The server's response to a definition.
struct Step {
    applied: Applied,
    revision: Option<String>,
    /// The whole response. That of a dry run has the plan and the preview.
    json: Value,
}

impl Step {
    fn preview(&self) -> Preview {
        Preview::of(&self.json)
    }

    /// A new campaign has no preview.
    fn needs_confirmation(&self) -> bool {
        self.applied.opens_now || self.applied.ends_now || self.preview().needs_confirmation()
    }
}

impl Definition<'_> {
    /// With a `revision`, the server rejects the request if the campaign has changed since then.
    fn apply(&self, api: &ApiClient, dry_run: bool, revision: Option<&str>) -> anyhow::Result<Step> {
        let path = format!("/v1/campaigns/{}/apply?dry_run={dry_run}", encode_segment(&self.id));
        let mut response =
            api.post_json(&path, revision.map(|revision| ("if-match", revision)), &self.json)?;
        let revision = response.revision.take();
        let answer = response.read().with_context(|| format!("{}: {}", self.file.display(), self.id))?;
        Ok(Step { json: answer.json, applied: answer.typed, revision })
    }
}

fn print_dry_runs(api: &ApiClient, dry_runs: &[Step]) -> anyhow::Result<()> {
    let mut list = Vec::new();
    let mut text = String::new();
    for step in dry_runs {
        let mut json = json!(step.applied);
        json["plan"] = step.json["plan"].clone();
        json["preview"] = step.json["preview"].clone();
        list.push(json);

        text += &describe(&step.applied, "would be ");
        text += &step.preview().format_rows();
        text += &plan::format(&step.json["plan"]);
    }
    print_body(api, &list.into(), |_| text)
}

pub(super) fn run(command: &ApplyFiles, api: &ApiClient) -> anyhow::Result<()> {
    let mut definitions = read_all(&command.files).context(InvalidConfig)?;
    for definition in &mut definitions {
        command.accept.insert_into(&mut definition.json);
    }

    let dry_runs = try_all(&definitions, api)?;
    for step in &dry_runs {
        step.preview().warn(&step.applied.id);
    }
    if command.dry_run {
        return print_dry_runs(api, &dry_runs);
    }
    for step in &dry_runs {
        plan::warn(&step.applied.id, &step.json["plan"]);
    }

    if dry_runs.iter().any(Step::needs_confirmation) {
        let confirm = command.confirm.reading(command.files.iter().map(PathBuf::as_path));
        ask(confirm, &definitions, &dry_runs, api)?;
    }
    apply_all(&definitions, &dry_runs, api)
}

/// Shows the results of the dry runs, and fails unless the user confirms them. A campaign may change while
/// the user reads, so the dry runs are then repeated and must give the same results.
fn ask(
    confirm: Confirm,
    definitions: &[Definition<'_>],
    dry_runs: &[Step],
    api: &ApiClient,
) -> anyhow::Result<()> {
    let mut question = String::new();
    for step in dry_runs {
        question += &describe(&step.applied, "will be ");
        question += &step.preview().format_for_prompt();
    }
    if dry_runs.iter().any(|step| step.applied.opens_now || step.applied.ends_now) {
        question += "An opening or an end cannot be undone. ";
    }
    // A refusal is an error. Without a prompt, no time has passed, so there is nothing to check again.
    let has_prompted = confirm.ask(|| Ok(question + "Go on?"))?;
    if !has_prompted {
        return Ok(());
    }

    let current = try_all(definitions, api)?;
    if current.iter().zip(dry_runs).any(|(now, seen)| now.applied != seen.applied) {
        let message = "a campaign has changed since the question. Nothing was changed: run the command again";
        return Err(Refused(message.into()).into());
    }
    Ok(())
}

fn apply_all(definitions: &[Definition<'_>], dry_runs: &[Step], api: &ApiClient) -> anyhow::Result<()> {
    let mut done = Vec::new();
    let outcome = definitions.iter().zip(dry_runs).try_for_each(|(definition, dry_run)| {
        let applied = definition.apply(api, false, dry_run.revision.as_deref())?.applied;
        let text = describe(&applied, "") + &dry_run.preview().format_rows();
        done.push(applied);

        // An interrupted run must show how far it came.
        if api.json { Ok(()) } else { print_body(api, &Value::Null, |_| text) }
    });

    for applied in &done {
        plan::warn_of_intake(api, &applied.id);
    }
    print_body(api, &json!(done), |_| String::new())?;
    outcome.context("the other campaigns may not have been applied. Run the command again")
}

/// Sends each definition as a dry run. Reports all errors, so that one run shows everything to fix.
fn try_all(definitions: &[Definition<'_>], api: &ApiClient) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for definition in definitions {
        match definition.apply(api, true, None) {
            Ok(step) => steps.push(step),
            Err(error) if error.is::<Refused>() => eprintln!("{error:#}"),
            Err(error) => return Err(error),
        }
    }
    match definitions.len() - steps.len() {
        0 => Ok(steps),
        refused => {
            let all = definitions.len();
            Err(Refused(format!("the server rejected {refused} of {all} campaigns. Nothing was changed"))
                .into())
        }
    }
}

fn describe(applied: &Applied, tense: &str) -> String {
    let tense = if applied.result == ApplyResult::Unchanged { "" } else { tense };
    let effect = if applied.opens_now {
        " and opened at once"
    } else if applied.paused_by_restore {
        ", and paused by the restore. A partner's codes must be new ones. See `dibs take-over show`"
    } else if applied.ends_now {
        " and ended, because its end has passed"
    } else if applied.draft {
        " (draft)"
    } else {
        ""
    };
    format!("{}: {tense}{}{effect}\n{}", applied.id, applied.result.name(), format_edits(applied))
}

fn format_edits(applied: &Applied) -> String {
    let lines = as_written(&applied.changes, &applied.edits);
    let note = |field| format!("  The file replaces the value that staff have given {field}.\n");
    format_changes(&lines) + &String::from_iter(applied.replaced.iter().map(note))
}

/// Reads the campaign definitions of all files, where `-` is the standard input. Each needs an id of its own.
fn read_all(files: &[PathBuf]) -> anyhow::Result<Vec<Definition<'_>>> {
    #[derive(Deserialize)]
    struct Named {
        id: String,
        dry_run: Option<Value>,
    }

    let mut definitions = Vec::new();
    let mut files_by_id = BTreeMap::new();
    for file in files {
        let name = file.display();
        ensure!(!file.is_dir(), "{name} is a folder. Name its files, such as {}", file.join("*").display());
        let text =
            dibs_setting_file::read(if file.as_os_str() == "-" { Path::new("/dev/stdin") } else { file })?;

        for json in split(file, &text).with_context(|| name.to_string())? {
            // serde would also read a list as a struct.
            let is_object = json.trim_start().starts_with('{');
            let named = if is_object { serde_json::from_str(&json).ok() } else { None };
            let Named { id, dry_run } =
                named.with_context(|| format!("{name}: each campaign needs one id, as a string"))?;
            ensure!(dry_run.is_none(), "{name}: dry_run is not a field of a campaign. Use --dry-run");
            let earlier_file = files_by_id.insert(id.clone(), file);
            if let Some(first) = earlier_file {
                bail!("{id} is defined twice, in {} and in {name}. Remove one of them", first.display());
            }
            definitions.push(Definition { file, id, json });
        }
    }
    Ok(definitions)
}

/// Returns each campaign of a file as JSON.
fn split(file: &Path, text: &str) -> anyhow::Result<Vec<String>> {
    let has_extension = |wanted: &str| file.extension().is_some_and(|own| own.eq_ignore_ascii_case(wanted));
    ensure!(!has_extension("yaml") && !has_extension("yml"), "Dibs does not read YAML. Use JSON or TOML");

    match text.trim_start().chars().next() {
        None => bail!("the file is empty"),
        Some('[') if !has_extension("toml") => {
            let list: Vec<&RawValue> = serde_json::from_str(text).map_err(not_json)?;
            ensure!(!list.is_empty(), "the list has no campaign");
            Ok(list.iter().map(|json| json.get().to_owned()).collect())
        }
        Some(first) if first == '{' || has_extension("json") => {
            serde_json::from_str::<&RawValue>(text).map_err(not_json)?;
            Ok(vec![text.to_owned()])
        }
        Some(_) => Ok(vec![toml_as_json(text).map_err(anyhow::Error::msg)?]),
    }
}

fn not_json(error: serde_json::Error) -> anyhow::Error {
    anyhow!("this is not valid JSON: {error}. For comments, use TOML")
}
