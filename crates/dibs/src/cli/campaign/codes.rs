//! The imported codes of a campaign.

use std::{fs::File, io::Read, path::Path};

use anyhow::{Context, ensure};
use dibs_http::IMPORT_BYTES;
use dibs_sheets::{CodeFile, CodeFileOptions};
use serde_json::Value;

use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    fields::print_body,
    outcome::Refused,
};

/// Largest file with codes. A table can have more columns than the server gets.
const MAX_FILE_BYTES: u64 = 512 << 20;

/// Tells the server that the codes have been read and checked.
const AS_LIST: &str = "as_is=true&skip_lines=0";

/// What the user says about a file with codes.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct CodeFileArgs {
    /// Column with the codes, if the file is a table: its name, or its number from 1 [default: found by its content]
    #[arg(long, value_name = "NAME|N")]
    column: Option<String>,

    /// Number of lines before the first code [default: found by their content]
    #[arg(long, value_name = "N")]
    skip_lines: Option<usize>,

    /// Sheet with the codes, if the file is an Excel workbook [default: the only one that is not empty]
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,

    /// Also take codes that look like a mistake, such as NULL or rounded numbers
    #[arg(long)]
    as_is: bool,
}

pub(super) fn import(api: &ApiClient, id: &str, file: &Path, options: &CodeFileArgs) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/codes?{AS_LIST}", encode_segment(id));
    let body = api.post_text(&path, &read_codes(file, options)?)?.into_body()?;
    print_body(api, &body, |body| format!("{} codes imported, {} in all\n", body["imported"], body["total"]))
}

/// Removes the unused codes of a file, or all without one.
pub(super) fn remove(
    api: &ApiClient,
    id: &str,
    file: Option<&Path>,
    options: &CodeFileArgs,
    confirm: Confirm,
) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/codes/remove", encode_segment(id));
    let codes = file.map(|file| read_codes(file, options)).transpose()?;
    let which = if codes.is_some() { "these" } else { "all unused" };
    confirm.reading(file.into_iter()).ask(|| Ok(format!("Remove {which} codes from {id}?")))?;
    let response = match codes {
        Some(codes) => api.post_text(&format!("{path}?{AS_LIST}"), &codes)?,
        None => api.post_text(&format!("{path}?all=true"), "")?,
    };
    let body = response.into_body()?;
    if body["removed"] == 0 && body["used"] == 0 {
        eprintln!("warning: the list of {id} has no such code. Check the ID of the campaign");
    }
    print_body(api, &body, |body| {
        format!("{} codes removed. {} stay, because winners have them\n", body["removed"], body["used"])
    })
}

/// Prints the unused codes one by one, and the counts to standard error.
pub(super) fn list(api: &ApiClient, id: &str) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/codes?limit=10000", encode_segment(id));
    let mut body = api.get(&path)?.into_body()?;
    let mut codes = Vec::new();
    loop {
        codes.extend(body["codes"].as_array_mut().map(std::mem::take).into_iter().flatten());
        let Some(next) = body["next"].as_u64() else { break };
        body = api.get(&format!("{path}&after={next}"))?.into_body()?;
    }
    eprintln!(
        "{} codes: winners have {}, {} are unused. {} were removed",
        body["total"], body["used"], body["unused"], body["removed"]
    );
    body["codes"] = codes.into();
    let line = |code: &Value| format!("{}\n", code.as_str().unwrap_or_default());
    print_body(api, &body, |body| body["codes"].as_array().into_iter().flatten().map(line).collect())
}

/// Reads the codes in a file, or in the standard input if the path is `-`. Returns one on each line, and tells what it found.
fn read_codes(file: &Path, options: &CodeFileArgs) -> anyhow::Result<String> {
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
    let CodeFileArgs { column, skip_lines, sheet, as_is } = options.clone();
    let codes = CodeFile::read(&bytes, &CodeFileOptions { column, skip_lines, sheet, as_is })
        .map_err(|why| Refused(format!("{name}: {why}. Nothing was imported")))?;
    let lines = codes.codes().collect::<Vec<_>>().join("\n");
    let (size, limit) = (lines.len() >> 20, IMPORT_BYTES >> 20);
    ensure!(
        lines.len() <= IMPORT_BYTES,
        "{name} has {size} MiB of codes. Split it into files of at most {limit} MiB"
    );
    eprintln!("{name}: {codes}");
    Ok(lines)
}
