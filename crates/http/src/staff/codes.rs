//! Imported codes of a campaign: import, list, remove.

use std::{collections::HashSet, sync::Arc};

use axum::{Json, extract::State};
use bytes::Bytes;
use dibs_decide::CodeNumbers;
use dibs_flow::RemoveCodesError;
use dibs_model::{CampaignId, CodeSource, Verdict};
use dibs_sheets::{CodeFile, CodeFileOptions};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    wire::{
        extract::{Body, Path, Query},
        problem::Problem,
    },
    write::{Done, Plan, Write, work},
};

/// Refuses a stock for which there are not enough codes.
pub(crate) fn check_stock(app: &App, id: &CampaignId, stock: u64) -> Result<(), Problem> {
    let imported = count(app, id);
    if imported >= stock {
        return Ok(());
    }
    Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "codes_missing", "There are fewer codes than coupons")
        .detail(format!("{imported} codes are imported for a stock of {stock}: import the others first"))
        .with("imported", imported))
}

/// Number of imported codes, without the removed ones.
pub(crate) fn count(app: &App, id: &CampaignId) -> u64 {
    app.flow.codes().imported(id).saturating_sub(with_numbers(app, id, CodeNumbers::removed))
}

fn with_numbers<T>(app: &App, id: &CampaignId, read: impl FnOnce(&CodeNumbers) -> T) -> T {
    let state = app.flow.partition(id.as_str()).state();
    read(state.code_numbers(id.as_str()).unwrap_or(&CodeNumbers::default()))
}

/// What the caller says about a file, and whether a removal means all codes.
#[derive(Deserialize)]
pub(crate) struct FileQuery {
    column: Option<String>,
    sheet: Option<String>,
    skip_lines: Option<usize>,
    #[serde(default)]
    as_is: bool,
    #[serde(default)]
    all: bool,
}

/// Finds the codes in a body. One file is read at a time, because the largest one needs 1 GB.
async fn read(app: &App, query: FileQuery, body: Bytes) -> Result<CodeFile, Problem> {
    let FileQuery { column, sheet, skip_lines, as_is, .. } = query;
    let turn = app.reading_codes.clone().lock_owned().await;
    let read = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        CodeFile::read(&body, &CodeFileOptions { column, skip_lines, sheet, as_is })
    });
    read.await.expect("reading does not panic").map_err(|unclear| {
        // The options are parameters of the query here.
        let detail = [
            ("--as-is", "?as_is=true"),
            ("--skip-lines ", "?skip_lines="),
            ("--skip-lines", "?skip_lines"),
            ("--column", "?column"),
            ("--sheet", "?sheet"),
        ]
        .into_iter()
        .fold(unclear.to_string(), |text, (flag, parameter)| text.replace(flag, parameter));
        let mut problem = Problem::invalid(detail).with("reason", unclear.reason);
        if let Some((line, cell)) = unclear.place {
            problem = problem.with("line", line).with("cell", cell);
        }
        if unclear.choices.is_empty() { problem } else { problem.with("choices", unclear.choices) }
    })
}

/// `POST /v1/code-files`: tells what an import would understand, and imports nothing.
pub(crate) async fn preview(
    State(app): State<Arc<App>>,
    Query(query): Query<FileQuery>,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let file = read(&app, query, body).await?;
    let shown = |(line, code): &(usize, String)| json!({ "line": line, "code": code });
    Ok(Json(json!({
        "count": file.codes.len(), "first": Value::from_iter(file.codes.iter().take(3).map(shown)), "last": file.codes.last().map(shown),
        "columns": file.columns, "column": file.column + 1,
        "left_out": file.left_out, "left_out_count": file.left_out_counts.values().sum::<usize>(),
    })))
}

/// `POST /v1/campaigns/{id}/codes`
pub(crate) async fn import(write: Arc<Write>) -> Result<Plan, Problem> {
    let (id, app) = (CampaignId::new(&write.variable).map_err(Problem::invalid)?, write.app.clone());
    let file = Arc::new(read(&app, write.query()?, write.bytes.clone()).await?);
    // A code twice has always counted once, without a word.
    let left_out: Vec<Value> =
        file.left_out.iter().map(|row| json!(row)).filter(|row| row["reason"] != "repeated").collect();
    let answer = move |imported: u64, total: u64| {
        let mut answer = json!({ "imported": imported, "total": total });
        if !left_out.is_empty() {
            answer["left_out"] = left_out.into();
        }
        Done::new(answer).count(imported)
    };
    let trial = {
        let (app, id, file, answer) = (app.clone(), id.clone(), file.clone(), answer.clone());
        let count_new = move || {
            let distinct = Vec::from_iter(HashSet::<_>::from_iter(file.codes()));
            let new = (distinct.len() - app.flow.codes().numbers(&id, Some(&distinct)).len()) as u64;
            Ok(answer(new, count(&app, &id) + new))
        };
        async { tokio::task::spawn_blocking(count_new).await.expect("counting does not panic") }
    };
    Ok(Plan::new(work("codes", Some(id.as_str())), trial, async move {
        let before = app.flow.codes().imported(&id);
        let (flow, campaign) = (app.flow.clone(), id.clone());
        let import = tokio::task::spawn_blocking(move || flow.import_codes(&campaign, file.codes()));
        let length = import.await.expect("importing does not panic").map_err(Problem::unavailable)?;
        // The codes are stored, so this must not look like a refusal.
        let announced = app.flow.announce_codes(&id, &write.caller.key).await;
        announced.map_err(|_| dibs_flow::CommandError::Unknown)?;
        Ok(answer(length - before, count(&app, &id)))
    }))
}

#[derive(Deserialize)]
pub(crate) struct Page {
    limit: Option<usize>,
    after: Option<u32>,
}

/// `GET /v1/campaigns/{id}/codes`: how many codes are used, and a page of the others.
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(page): Query<Page>,
) -> Result<Json<Value>, Problem> {
    let limit = page.limit.unwrap_or(100);
    if !(1..=10_000).contains(&limit) {
        return Err(Problem::invalid("limit must be 1 to 10000"));
    }
    let id = CampaignId::new(&id).map_err(Problem::invalid)?;
    let length = app.flow.codes().imported(&id);
    if length == 0 && app.flow.partition(id.as_str()).state().campaign(id.as_str()).is_none() {
        return Err(Problem::unknown_campaign(id.as_str()));
    }
    let (given, removed, mut numbers) = with_numbers(&app, &id, |numbers| {
        let unused = numbers.unused(page.after.unwrap_or(0), length as u32).take(limit + 1);
        (numbers.given(), numbers.removed(), unused.collect::<Vec<u32>>())
    });
    let next = (numbers.len() > limit).then(|| numbers.truncate(limit)).and(numbers.last().copied());
    let total = length.saturating_sub(removed);
    let code = |number: &u32| app.flow.codes().code_of(&id, &CodeSource::Imported, 0, *number);
    let mut body = json!({
        "total": total,
        // Winners can wait for codes that are not imported yet.
        "used": given.min(total),
        "unused": total.saturating_sub(given),
        "removed": removed,
        "codes": numbers.iter().filter_map(code).collect::<Vec<_>>(),
    });
    if let Some(next) = next {
        body["next"] = next.into();
    }
    Ok(Json(body))
}

/// `POST /v1/campaigns/{id}/codes/remove`: the codes of a file, or all with `?all=true`. Codes of winners stay.
pub(crate) async fn remove(write: Arc<Write>) -> Result<Plan, Problem> {
    let (id, app) = (CampaignId::new(&write.variable).map_err(Problem::invalid)?, write.app.clone());
    let query: FileQuery = write.query()?;
    if query.all && !matches!(write.bytes.trim_ascii(), b"" | b"{}" | b"null") {
        return Err(
            Problem::invalid("send either all=true or a file with the codes to remove").with("field", "all")
        );
    }
    // What looks like a header may be the very code that was imported by mistake.
    let query = FileQuery { as_is: true, skip_lines: query.skip_lines.or(Some(0)), ..query };
    let file = Arc::new(if query.all { None } else { Some(read(&app, query, write.bytes.clone()).await?) });
    let answer = |removed: usize, used: usize| {
        Done::new(json!({ "removed": removed, "used": used })).count(removed as u64)
    };
    let trial = {
        let (write, id, file) = (write.clone(), id.clone(), file.clone());
        async move {
            let numbers = write.app.flow.codes().numbers(&id, codes_of(&file).as_deref());
            let makes_codes =
                write.campaign(id.as_str(), |campaign| campaign.spec().codes != CodeSource::Imported);
            if !numbers.is_empty() && makes_codes.unwrap_or(false) {
                return Err(Problem::verdict(Verdict::Conflict));
            }
            let used = with_numbers(&write.app, &id, |given| {
                numbers.iter().filter_map(|number| given.rank(*number)).count()
            });
            Ok(answer(numbers.len() - used, used))
        }
    };
    Ok(Plan::new(work("remove_codes", Some(id.as_str())), trial, async move {
        match app.flow.remove_codes(&id, codes_of(&file).as_deref(), &write.caller.key).await {
            Ok(counts) => Ok(answer(counts.removed, counts.given)),
            Err(RemoveCodesError::Command(error)) => Err(error.into()),
            Err(RemoveCodesError::Refused(verdict)) => Err(Problem::verdict(verdict)),
            Err(RemoveCodesError::Import(error)) => Err(Problem::unavailable(error)),
        }
    }))
}

fn codes_of(file: &Option<CodeFile>) -> Option<Vec<&str>> {
    file.as_ref().map(|file| file.codes().collect())
}
