//! Imported codes of a campaign: import, list, remove.

pub(crate) mod balance;
mod reuse;

use std::{collections::HashSet, sync::Arc, thread};

use axum::{Json, extract::State};
use bytes::Bytes;
use dibs_api::{
    Page,
    codes::{
        self as api, CodeInFile, CodePage, FileAnswers, FileDoubt, FileOptions, ImportedCodes, LeftOutRow,
        RemovedCodes, Reuse, WhichCodes,
    },
};
use dibs_decide::CodeNumbers;
use dibs_flow::{RemoveCodesError, Work, lower_thread_priority};
use dibs_model::{CampaignId, CampaignSpec, CodeSource, UnusedCoupons, Verdict};
use dibs_sheets::{Answers, CodeFile, CodeFileOptions, Doubt, Unclear};
use tokio::sync::oneshot;

use self::{balance::check_codes, reuse::OtherLists};
use crate::{
    RouteState,
    caller::access::Caller,
    downloads,
    wire::{
        extract::{Body, Path, Query},
        problem::Problem,
    },
    write::{Done, PreparedWrite, Write, work},
};

/// Rejects the settings that imported codes rule out. A campaign that has such a value already keeps it.
pub(crate) fn check_settings(spec: &CampaignSpec, before: Option<&CampaignSpec>) -> Result<(), Problem> {
    if spec.codes != CodeSource::Imported {
        return Ok(());
    }
    let before = before.filter(|before| before.codes == CodeSource::Imported);

    let quantity = spec.allotment.max_quantity();
    if quantity > 1 && before.is_none_or(|before| before.allotment.max_quantity() != quantity) {
        let detail = "max_quantity must be 1 with imported_codes, because a win has one code for all its units. \
             To give a person several codes, raise per_user_limit and claim once for each";
        return Err(Problem::invalid(detail).field("max_quantity"));
    }

    let unused = spec.unused_coupons;
    if unused != UnusedCoupons::Keep && before.is_none_or(|before| before.unused_coupons != unused) {
        let detail = "unused_coupons must be keep with imported_codes, because an expired coupon keeps its code and its \
             unit. To give out more coupons, import more codes and restock";
        return Err(Problem::invalid(detail).field("unused_coupons"));
    }
    Ok(())
}

/// Number of imported codes, without the removed ones.
pub(crate) fn count(app: &RouteState, id: &CampaignId) -> u64 {
    app.flow.codes().imported(id).saturating_sub(with_numbers(app, id, CodeNumbers::removed))
}

fn with_numbers<T>(app: &RouteState, id: &CampaignId, read: impl FnOnce(&CodeNumbers) -> T) -> T {
    let state = app.flow.partition(id.as_str()).state();
    read(state.code_numbers(id.as_str()).unwrap_or(&CodeNumbers::default()))
}

fn parse_answers(FileAnswers { keep, drop }: FileAnswers) -> Result<Answers, Problem> {
    Answers::parse(&keep.unwrap_or_default(), &drop.unwrap_or_default()).map_err(file_problem)
}

async fn read(
    app: &RouteState,
    query: FileOptions,
    answers: Answers,
    body: Bytes,
) -> Result<CodeFile, Problem> {
    read_file(app, query, body, move |bytes, options| CodeFile::read(bytes, options, &answers)).await
}

/// Reads a body. One file is read at a time, because one can need 256 MB. Claims get the processor first.
pub(super) async fn read_file<T: Send + 'static>(
    app: &RouteState,
    query: FileOptions,
    body: Bytes,
    read: impl FnOnce(&[u8], &CodeFileOptions) -> Result<T, Unclear> + Send + 'static,
) -> Result<T, Problem> {
    let FileOptions { column, sheet, skip_lines, separator } = query;
    let skip_lines = skip_lines.map(|lines| lines as usize);

    let turn = app.reading_codes.clone().lock_owned().await;
    let (answer, result) = oneshot::channel();
    let reader = thread::Builder::new().name("dibs-file".into()).spawn(move || {
        let _turn = turn;
        lower_thread_priority();
        drop(answer.send(read(&body, &CodeFileOptions { column, skip_lines, sheet, separator })));
    });
    reader.map_err(Problem::unavailable)?;
    result.await.expect("reading does not panic").map_err(file_problem)
}

pub(super) fn file_problem(unclear: Unclear) -> Problem {
    // The options are parameters of the query here.
    let detail = [
        ("--keep ", "?keep="),
        ("--drop ", "?drop="),
        ("--separator ", "?separator="),
        ("--separator", "?separator"),
        ("--skip-lines ", "?skip_lines="),
        ("--skip-lines", "?skip_lines"),
        ("--column", "?column"),
        ("--sheet", "?sheet"),
    ]
    .into_iter()
    .fold(unclear.to_string(), |text, (flag, parameter)| text.replace(flag, parameter));
    Problem::invalid(detail).with(|members| {
        members.reason = Some(unclear.reason.into());
        (members.line, members.cell) = unclear.place.unzip();
        members.choices = Some(unclear.choices).filter(|choices| !choices.is_empty());
        if !unclear.doubts.is_empty() {
            members.doubts = Some(unclear.doubts.into_iter().map(file_doubt).collect());
        }
    })
}

fn file_doubt(Doubt { reason, name, count, line, cell, row, can_keep, .. }: Doubt) -> FileDoubt {
    FileDoubt { reason: reason.into(), name, count, line, cell, row, can_keep }
}

/// `POST /v1/code-files`: tells what an import would understand, and imports nothing.
pub(crate) async fn preview(
    State(app): State<Arc<RouteState>>,
    Query(query): Query<FileOptions>,
    Query(answers): Query<FileAnswers>,
    Body(body): Body,
) -> Result<Json<api::CodeFile>, Problem> {
    let file = Arc::new(read(&app, query, parse_answers(answers)?, body).await?);
    let in_use = OtherLists::search(&app, None, &file).await.in_use;
    let shown = |(line, code): &(usize, String)| CodeInFile { line: *line, code: code.clone() };
    Ok(Json(api::CodeFile {
        count: file.codes.len(),
        first: file.codes.iter().take(3).map(shown).collect(),
        last: file.codes.last().map(shown).ok_or_else(|| Problem::invalid("the file has no codes"))?,
        column: file.column + 1,
        left_out: left_out(&file).collect(),
        left_out_count: file.left_out_counts.values().sum(),
        columns: file.columns.clone(),
        encoding: file.encoding.map(Into::into),
        in_use,
    }))
}

fn left_out(file: &CodeFile) -> impl Iterator<Item = LeftOutRow> {
    file.left_out.iter().map(|row| LeftOutRow {
        line: row.line,
        text: row.text.clone(),
        reason: row.reason.into(),
    })
}

/// The codes of a file that an interrupted removal has left in the list. An import would pass them over.
fn half_removed(app: &RouteState, id: &CampaignId, file: &CodeFile) -> Vec<String> {
    if with_numbers(app, id, CodeNumbers::removed) == 0 {
        return Vec::new();
    }
    let mut listed = app.flow.codes().numbers(id, Some(&Vec::from_iter(file.codes())));
    with_numbers(app, id, |numbers| listed.retain(|number| numbers.is_removed(*number)));
    listed.iter().filter_map(|number| app.flow.codes().imported_code(id, *number)).collect()
}

/// `POST /v1/campaigns/{id}/codes`
pub(crate) async fn import(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = CampaignId::new(&write.variable).map_err(Problem::invalid)?;
    write.check_idle(write.revision(id.as_str()))?;
    let answers = parse_answers(write.query()?)?;
    let file = Arc::new(read(&write.app, write.query()?, answers, write.bytes.clone()).await?);
    let Reuse { allow_reuse } = write.query()?;

    // The turn lasts from this check to the end of the import, so two campaigns cannot get the same codes.
    let turn = write.app.importing_codes.clone().lock_owned().await;
    let others = OtherLists::search(&write.app, Some(&id), &file).await;
    if !allow_reuse {
        others.refuse_codes_in_use()?;
    }

    let work = work("codes", Some(id.as_str()));
    let moved = Some(others.leftover_count()).filter(|count| *count > 0);
    let import = Import { write, id, file, allow_reuse, moved };

    let trial = import.clone().dry_run();
    let effect = async move {
        let _turn = turn;
        import.carry_out(others).await
    };
    Ok(PreparedWrite::new(work, trial, effect))
}

/// A checked import.
#[derive(Clone)]
struct Import {
    write: Arc<Write>,
    id: CampaignId,
    file: Arc<CodeFile>,
    allow_reuse: bool,
    /// The number of codes that it takes from ended campaigns.
    moved: Option<usize>,
}

impl Import {
    async fn dry_run(self) -> Result<Done, Problem> {
        let counting = tokio::task::spawn_blocking(move || {
            let Import { write, id, file, .. } = &self;
            let distinct = Vec::from_iter(HashSet::<_>::from_iter(file.codes()));
            let listed = write.app.flow.codes().numbers(id, Some(&distinct)).len();

            let new = (distinct.len() - listed + half_removed(&write.app, id, file).len()) as u64;
            self.response(new, count(&write.app, id) + new)
        });
        Ok(counting.await.expect("counting does not panic"))
    }

    async fn carry_out(self, others: OtherLists) -> Result<Done, Problem> {
        let Import { write, id, file, .. } = &self;
        let flow = &write.app.flow;
        others.take_leftovers(write, file, self.allow_reuse).await?;
        self.finish_removal().await?;

        let length_before = flow.codes().imported(id);
        let length = self.store().await?;
        // The turn excludes only the imports of this node.
        if flow.is_in_cluster() && !self.allow_reuse {
            others.undo_if_rivalled(write, id, file).await?;
        }

        // The codes are stored, so this must not look like a rejection.
        let announced = flow.announce_codes(id, &write.caller.key).await;
        announced.map_err(|_| dibs_flow::CommandError::Unknown)?;
        Ok(self.response(length - length_before, count(&write.app, id)))
    }

    /// Takes the [`half_removed`] codes out of the list, so that the import adds them again.
    async fn finish_removal(&self) -> Result<(), Problem> {
        let Import { write, id, file, .. } = self;
        let left = half_removed(&write.app, id, file);
        if !left.is_empty() {
            let codes = Vec::from_iter(left.iter().map(String::as_str));
            let removal = write.app.flow.remove_codes(id, Some(&codes), &write.caller.key).await;
            removal.map_err(Problem::unavailable)?;
        }
        Ok(())
    }

    /// Appends the codes to the campaign's list. Returns its new length.
    async fn store(&self) -> Result<u64, Problem> {
        let Import { write, id, file, .. } = self.clone();
        let storing = tokio::task::spawn_blocking(move || write.app.flow.import_codes(&id, file.codes()));
        storing.await.expect("importing does not panic").map_err(Problem::unavailable)
    }

    fn response(&self, imported: u64, total: u64) -> Done {
        // A code twice has always counted once, without a word.
        let left_out = left_out(&self.file).filter(|row| row.reason != "repeated").collect();
        let encoding = self.file.encoding.map(Into::into);
        Done::new(ImportedCodes { imported, total, moved: self.moved, encoding, left_out })
            .count(imported)
            .revision(self.write.revision(self.id.as_str()))
    }
}

pub(crate) type PageOfCodes = Page<u32, 100, 10_000>;

/// `GET /v1/campaigns/{id}/codes`: counts the imported codes of a campaign, and lists a page of the unused
/// ones.
///
/// A code's number is its position in the imported list. A removed code keeps its position.
pub(crate) async fn list(
    caller: Caller,
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(page): Query<PageOfCodes>,
) -> Result<Json<CodePage>, Problem> {
    let limit = page.limit().map_err(Problem::invalid)?;
    let id = CampaignId::new(&id).map_err(Problem::invalid)?;

    // Codes can be imported before their campaign exists.
    let imported_count = app.flow.codes().imported(&id);
    if imported_count == 0 && app.flow.partition(id.as_str()).state().campaign(id.as_str()).is_none() {
        return Err(Problem::unknown_campaign(id.as_str()));
    }

    let (won_count, removed_count, unused_numbers) = with_numbers(&app, &id, |assignment| {
        // One number more than the limit shows whether a next page exists.
        let unused = assignment.unused(page.after.unwrap_or(0), imported_count as u32).take(limit + 1);
        (assignment.given(), assignment.removed(), unused.collect::<Vec<u32>>())
    });
    let (listed_numbers, next) = page.take(unused_numbers, |last| *last).map_err(Problem::invalid)?;

    // The journal records who has downloaded codes.
    let is_first_page = page.after.is_none();
    downloads::record_list(&app, &caller, downloads::CODES, id.as_str(), listed_numbers.len(), is_first_page)
        .await;

    let total = imported_count.saturating_sub(removed_count);
    let code_of = |number: &u32| app.flow.codes().imported_code(&id, *number);
    Ok(Json(CodePage {
        total,
        // There can be more wins than codes, because winners can wait for codes that are not imported yet.
        used: won_count.min(total),
        unused: total.saturating_sub(won_count),
        removed: removed_count,
        codes: listed_numbers.iter().filter_map(code_of).collect(),
        next,
    }))
}

/// `POST /v1/campaigns/{id}/codes/remove`: the codes of a file, or all with `?all=true`. Codes of winners
/// stay.
pub(crate) async fn remove(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = CampaignId::new(&write.variable).map_err(Problem::invalid)?;
    write.check_idle(write.revision(id.as_str()))?;
    let file = Arc::new(read_codes_to_remove(&write).await?);

    let WhichCodes { accept, .. } = write.query()?;
    let mut numbers = write.app.flow.codes_to_remove(&id, codes_of(&file).as_deref());
    with_numbers(&write.app, &id, |own| {
        numbers.retain(|number| own.rank(*number).is_none() && !own.is_removed(*number))
    });
    let accepted_hazards = check_codes(&write.app, id.as_str(), Some(accept.as_slice()), |balance| {
        balance.codes = balance.codes.saturating_sub(numbers.len() as u64);
    })?;

    let work = Work { accepted_hazards, ..work("remove_codes", Some(id.as_str())) };
    let trial = try_removal(write.clone(), id.clone(), file.clone());
    Ok(PreparedWrite::new(work, trial, async move {
        let counts = remove_unused(&write, &id, codes_of(&file).as_deref()).await?;
        Ok(removal_response(&write, counts))
    }))
}

/// `None` stands for all codes.
async fn read_codes_to_remove(write: &Write) -> Result<Option<CodeFile>, Problem> {
    let WhichCodes { all, .. } = write.query()?;
    let query: FileOptions = write.query()?;
    let answers: FileAnswers = write.query()?;
    if all {
        let texts = [&query.column, &query.sheet, &query.separator, &answers.keep, &answers.drop];
        let names_file = query.skip_lines.is_some() || texts.iter().any(|text| text.is_some());
        let has_body = !matches!(write.bytes.trim_ascii(), b"" | b"{}" | b"null");
        if names_file || has_body {
            return Err(
                Problem::invalid("send either all=true or a file with the codes to remove").field("all")
            );
        }
        return Ok(None);
    }

    // What looks like a header may be the very code that was imported by mistake.
    let query = FileOptions { skip_lines: query.skip_lines.or(Some(0)), ..query };
    read(&write.app, query, parse_answers(answers)?.or_keep_all(), write.bytes.clone()).await.map(Some)
}

async fn try_removal(
    write: Arc<Write>,
    id: CampaignId,
    file: Arc<Option<CodeFile>>,
) -> Result<Done, Problem> {
    let numbers = write.app.flow.codes_to_remove(&id, codes_of(&file).as_deref());
    let makes_codes = write.campaign(id.as_str(), |campaign| campaign.spec().codes != CodeSource::Imported);
    if !numbers.is_empty() && makes_codes.unwrap_or(false) {
        return Err(Problem::verdict(Verdict::Conflict));
    }

    let used = with_numbers(&write.app, &id, |given| {
        numbers.iter().filter_map(|number| given.rank(*number)).count()
    });
    Ok(removal_response(&write, RemovedCodes { removed: numbers.len() - used, used }))
}

fn removal_response(write: &Write, counts: RemovedCodes) -> Done {
    Done::new(&counts).count(counts.removed as u64).revision(write.revision(&write.variable))
}

/// Removes these codes, or all, unless a winner has them.
pub(crate) async fn remove_unused(
    write: &Write,
    id: &CampaignId,
    codes: Option<&[&str]>,
) -> Result<RemovedCodes, Problem> {
    match write.app.flow.remove_codes(id, codes, &write.caller.key).await {
        Ok(counts) => Ok(RemovedCodes { removed: counts.removed, used: counts.given }),
        Err(RemoveCodesError::Command(error)) => Err(error.into()),
        Err(RemoveCodesError::Refused(verdict)) => Err(Problem::verdict(verdict)),
        Err(RemoveCodesError::Import(error)) => Err(Problem::unavailable(error)),
    }
}

fn codes_of(file: &Option<CodeFile>) -> Option<Vec<&str>> {
    file.as_ref().map(|file| file.codes().collect())
}

#[cfg(test)]
mod tests {
    use dibs_model::{RULES, Setting, campaign::Value};

    use super::*;

    #[test]
    fn a_campaign_of_an_earlier_release_keeps_its_quantity() {
        let with_quantity = |quantity| {
            let mut values =
                CampaignSpec { codes: CodeSource::Imported, ..CampaignSpec::new("a", 9) }.values();
            values.insert(Setting::MaxQuantity, Value::Number(quantity));
            CampaignSpec::from_values(RULES, values).unwrap()
        };
        let is_accepted =
            |quantity| check_settings(&with_quantity(quantity), Some(&with_quantity(2))).is_ok();
        assert_eq!([1, 2, 3].map(is_accepted), [true, true, false]);
    }
}
