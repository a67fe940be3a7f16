//! The imported codes of a campaign.

use std::{fs::File, io::Read, path::Path};

use anyhow::{Context, anyhow, ensure};
use dibs_api::codes::{CodePage, ImportedCodes, RemovedCodes};
use dibs_routes::IMPORT_BYTES;
use dibs_sheets::{Answers, CodeFile, CodeFileOptions};
use serde_json::json;

use super::accept::Accept;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    outcome::{InvalidConfig, Refused},
    output::print_body,
};

/// Largest file with codes. A table can have more columns than the server gets.
const MAX_FILE_BYTES: u64 = 512 << 20;

/// Maximum number of empty lines between two codes that the server gets. A damaged workbook can name any row.
const MAX_GAP: usize = 1 << 20;

/// What the user says about a file with codes.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CodeFileArgs {
    /// Name or number of the column with the codes. The first column is 1 [default: the only one]
    #[arg(long, value_name = "NAME|N")]
    column: Option<String>,

    /// Number of lines before the first code [default: up to the title in --column, or those that cannot be
    /// codes]
    #[arg(long, value_name = "N")]
    skip_lines: Option<usize>,

    /// Sheet with the codes, if the file is an Excel workbook [default: the only one that is not empty]
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,

    /// Separator of the columns: tab, semicolon, comma or pipe [default: the only one that most lines have]
    #[arg(long, value_name = "NAME")]
    separator: Option<String>,

    /// Take the rows of a doubt, such as shape:7 or lost_zeros. A reason without a line answers all its
    /// doubts. Can be repeated
    #[arg(long, value_name = "DOUBT")]
    keep: Vec<String>,

    /// Leave out the rows of a doubt. Can be repeated
    #[arg(long, value_name = "DOUBT")]
    drop: Vec<String>,
}

impl CodeFileArgs {
    fn answers(&self) -> anyhow::Result<Answers> {
        let answers = Answers::parse(&self.keep.join(","), &self.drop.join(","));
        answers.map_err(|why| anyhow!("{why}")).context(InvalidConfig)
    }
}

/// The query which tells the server that the codes have been read and checked.
fn as_list() -> String {
    format!("skip_lines=0&keep={}", Answers::names_to_keep_all())
}

pub(super) fn import(
    api: &ApiClient,
    id: &str,
    file: &Path,
    options: &CodeFileArgs,
    allow_reuse: bool,
) -> anyhow::Result<()> {
    let reuse = if allow_reuse { "&allow_reuse=true" } else { "" };
    let path = format!("/v1/campaigns/{}/codes?{}{reuse}", encode_segment(id), as_list());
    let answer =
        api.post_text(&path, &read_codes(file, options, &options.answers()?)?)?.read::<ImportedCodes>()?;
    print_body(api, &answer.json, |_| {
        let moved = answer.moved.map(|moved| format!(". {moved} were moved here from ended campaigns"));
        let moved = moved.unwrap_or_default();
        format!("{} codes imported, {} in all{moved}\n", answer.imported, answer.total)
    })
}

/// Removes the codes that `file` lists from a campaign, or all its codes if there is no file. Codes that
/// winners have are never removed.
pub(super) fn remove(
    api: &ApiClient,
    id: &str,
    file: Option<&Path>,
    options: &CodeFileArgs,
    accept: &Accept,
    confirm: Confirm,
) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/codes/remove", encode_segment(id));
    let answers = options.answers()?.or_keep_odd_rows();
    let codes = file.map(|file| read_codes(file, options, &answers)).transpose()?;
    let accept = accept.to_parameters();
    let which = if codes.is_some() { "these" } else { "all unused" };
    let question = || Ok(format!("Remove {which} codes from {id}?"));

    let response = confirm.reading(file.into_iter()).ask_and_send(api, question, |api| match &codes {
        Some(codes) => api.post_text(&format!("{path}?{}{accept}", as_list()), codes),
        None => api.post_text(&format!("{path}?all=true{accept}"), ""),
    })?;
    let answer = response.read()?;
    let RemovedCodes { removed, used } = *answer;

    if removed == 0 && used == 0 {
        eprintln!(
            "warning: the list of {id} has no such code. Check the ID of the campaign, unless you have removed them before"
        );
    }
    print_body(api, &answer.json, |_| {
        format!("{removed} codes removed. {used} stay, because winners have them\n")
    })
}

/// Prints the unused codes one by one, and the counts to standard error.
pub(super) fn list(api: &ApiClient, id: &str) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/codes?limit=10000", encode_segment(id));
    let mut all = api.get(&path)?.read::<CodePage>()?.typed;
    while let Some(next) = all.next {
        let mut page = api.get(&format!("{path}&after={next}"))?.read::<CodePage>()?.typed;
        all.codes.append(&mut page.codes);
        all = CodePage { codes: all.codes, ..page };
    }
    let CodePage { total, used, unused, removed, .. } = all;
    eprintln!("{total} codes: winners have {used}, {unused} are unused. {removed} were removed");
    print_body(api, &json!(all), |_| all.codes.iter().map(|code| format!("{code}\n")).collect())
}

/// Reads the codes in a file, or in the standard input if the path is `-`. Returns them as text, one on each
/// line. Prints a summary of what it found to standard error.
fn read_codes(file: &Path, options: &CodeFileArgs, answers: &Answers) -> anyhow::Result<String> {
    let is_stdin = file.as_os_str() == "-";
    let reader: Box<dyn Read> = if is_stdin {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(file).with_context(|| format!("cannot read {}", file.display()))?)
    };
    let name = if is_stdin { "standard input".into() } else { file.display().to_string() };

    let mut bytes = Vec::new();
    reader.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).with_context(|| format!("cannot read {name}"))?;
    ensure!(bytes.len() as u64 <= MAX_FILE_BYTES, "{name} has more than {} MiB", MAX_FILE_BYTES >> 20);

    let CodeFileArgs { column, skip_lines, sheet, separator, .. } = options.clone();
    let codes = CodeFile::read(&bytes, &CodeFileOptions { column, skip_lines, sheet, separator }, answers)
        .map_err(|why| Refused(format!("{name}: {why}. Nothing was changed")))?;

    let lines = on_original_lines(&codes);
    let size = lines.len() >> 20;
    let limit = IMPORT_BYTES >> 20;
    ensure!(
        lines.len() <= IMPORT_BYTES,
        "{name} has {size} MiB of codes. Split it into files of at most {limit} MiB"
    );
    eprintln!("{name}: {codes}");
    Ok(lines)
}

/// Puts each code on the line that it has in its file, so that the server's errors point there.
fn on_original_lines(file: &CodeFile) -> String {
    let mut text = String::new();
    let mut last_line = 1;
    for (line, code) in &file.codes {
        let breaks = line.saturating_sub(last_line).max(usize::from(!text.is_empty()));
        text.extend(std::iter::repeat_n('\n', breaks.min(MAX_GAP)));
        text.push_str(code);
        last_line = *line;
    }
    text
}
