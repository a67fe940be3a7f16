//! `dibs campaign apply`: creates or updates campaigns from files.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_api::campaigns::{Applied, ApplyResult};
use dibs_model::Setting;
use dibs_server::text_file;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};

use super::accept::Accept;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    differences::format_changes,
    outcome::{InvalidConfig, Refused},
    output::print_body,
    plan,
};

/// `dibs campaign apply`
#[derive(clap::Args)]
pub(crate) struct ApplyFiles {
    /// JSON or TOML file, or - for standard input. It has the fields of `POST /v1/campaigns`. JSON can be a list of
    /// campaigns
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
    /// Null, unless it was a dry run.
    plan: Value,
}

impl Definition<'_> {
    /// With a `revision`, the server rejects the request if the campaign has changed since then.
    fn apply(&self, api: &ApiClient, dry_run: bool, revision: Option<&str>) -> anyhow::Result<Step> {
        let path = format!("/v1/campaigns/{}/apply?dry_run={dry_run}", encode_segment(&self.id));
        let mut response =
            api.post_json(&path, revision.map(|revision| ("if-match", revision)), &self.json)?;
        let revision = response.revision.take();
        let answer = response.read().with_context(|| format!("{}: {}", self.file.display(), self.id))?;
        Ok(Step { plan: answer.json["plan"].clone(), applied: answer.typed, revision })
    }
}

fn print_dry_runs(api: &ApiClient, dry_runs: &[Step]) -> anyhow::Result<()> {
    let with_plan = |step: &Step| {
        let mut json = json!(step.applied);
        json["plan"] = step.plan.clone();
        json
    };
    let text =
        |step: &Step| describe(std::slice::from_ref(&step.applied), "would be ") + &plan::format(&step.plan);
    print_body(api, &dry_runs.iter().map(with_plan).collect(), |_| dry_runs.iter().map(text).collect())
}

pub(super) fn run(command: &ApplyFiles, api: &ApiClient) -> anyhow::Result<()> {
    let mut definitions = read_all(&command.files).context(InvalidConfig)?;
    definitions.iter_mut().for_each(|definition| command.accept.insert_into(&mut definition.json));
    let dry_runs = try_all(&definitions, api)?;
    if command.dry_run {
        return print_dry_runs(api, &dry_runs);
    }
    dry_runs.iter().for_each(|step| plan::warn(&step.applied.id, &step.plan));
    let (steps, revisions): (Vec<_>, Vec<_>) =
        dry_runs.into_iter().map(|step| (step.applied, step.revision)).unzip();
    let question =
        || Ok(format!("{}An opening or an end cannot be undone. Go on?", describe(&steps, "will be ")));
    let is_final = steps.iter().any(|step| step.opens_now || step.ends_now);
    let confirm = command.confirm.reading(command.files.iter().map(PathBuf::as_path));
    if is_final
        && confirm.ask(question)?
        && !try_all(&definitions, api)?.iter().map(|step| &step.applied).eq(&steps)
    {
        return Err(Refused(
            "a campaign has changed since the question. Nothing was changed: run the command again".into(),
        )
        .into());
    }
    let mut done = Vec::new();
    let applied = definitions.iter().zip(&revisions).try_for_each(|(definition, revision)| {
        done.push(definition.apply(api, false, revision.as_deref())?.applied);
        // An interrupted run must show how far it came.
        if api.json {
            Ok(())
        } else {
            print_body(api, &Value::Null, |_| describe(&done[done.len() - 1..], ""))
        }
    });
    done.iter().for_each(|applied| plan::warn_of_intake(api, &applied.id));
    print_body(api, &json!(done), |_| String::new())?;
    applied.context("the other campaigns may not have been applied. Run the command again")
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

fn describe(steps: &[Applied], tense: &str) -> String {
    let mut text = String::new();
    for step in steps {
        let tense = if step.result == ApplyResult::Unchanged { "" } else { tense };
        let effects = [
            (step.opens_now, " and opened at once"),
            (step.ends_now, " and ended, because its end has passed"),
            (step.draft, " (draft)"),
        ];
        let effect = effects.iter().find(|(applies, _)| *applies).map_or("", |(_, effect)| effect);
        text += &format!("{}: {tense}{}{effect}\n", step.id, step.result.name());
        text += &format_changes(&step.changes);
    }
    text
}

fn read_all(files: &[PathBuf]) -> anyhow::Result<Vec<Definition<'_>>> {
    #[derive(Deserialize)]
    struct Named {
        id: String,
        dry_run: Option<Value>,
    }
    let (mut definitions, mut files_by_id) = (Vec::new(), BTreeMap::new());
    for file in files {
        let name = file.display();
        ensure!(!file.is_dir(), "{name} is a folder. Name its files, such as {}", file.join("*").display());
        let text = text_file::read(if file.as_os_str() == "-" { Path::new("/dev/stdin") } else { file })?;
        for json in split(file, &text).with_context(|| name.to_string())? {
            let named = serde_json::from_str(&json).ok().filter(|_| json.trim_start().starts_with('{'));
            let Named { id, dry_run } =
                named.with_context(|| format!("{name}: each campaign needs one id, as a string"))?;
            ensure!(dry_run.is_none(), "{name}: dry_run is not a field of a campaign. Use --dry-run");
            if let Some(first) = files_by_id.insert(id.clone(), file) {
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
        Some(_) => {
            let json = json_of(toml::Value::Table(text.parse()?));
            // A line below [data] belongs to it.
            let mut fields =
                json["data"].as_object().into_iter().flatten().filter(|_| text.contains("[data]"));
            if let Some((name, _)) = fields.find(|(name, _)| Setting::parse(name).is_some()) {
                bail!(
                    "{name} is below [data]. Move it above that line, or write data = {{ {name} = … }} if it is your own field"
                );
            }
            Ok(vec![json.to_string()])
        }
    }
}

fn not_json(error: serde_json::Error) -> anyhow::Error {
    anyhow!("this is not valid JSON: {error}. For comments, use TOML")
}

fn json_of(value: toml::Value) -> Value {
    match value {
        toml::Value::String(text) => text.into(),
        toml::Value::Integer(number) => number.into(),
        toml::Value::Float(number) => number.into(),
        toml::Value::Boolean(flag) => flag.into(),
        toml::Value::Datetime(time) => time.to_string().into(),
        toml::Value::Array(values) => values.into_iter().map(json_of).collect(),
        toml::Value::Table(fields) => {
            fields.into_iter().map(|(name, value)| (name, json_of(value))).collect()
        }
    }
}
