//! The waitlist and the entrants as workbooks. They are sent while they are written, one batch at a time.

use std::{
    io::{self, Write},
    sync::Arc,
};

use axum::{extract::State, response::Response};
use dibs_api::participants::{DrawResult, Entrant, EntrantFilter, Participant, Waiter};
use dibs_console::Offer;
use dibs_decide::Campaign;
use dibs_sheets::{Cell, Workbook};

use super::{entrants_after, waiters_after};
use crate::{
    RouteState,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    workbook::{self, Format, FormatOptions},
};

/// Number of rows that are read at once. The decider waits meanwhile.
const BATCH: usize = 1_000;

/// `GET /v1/campaigns/{id}/waitlist.xlsx`
pub(crate) async fn waitlist(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(format): Query<FormatOptions>,
) -> Result<Response, Problem> {
    let sheet = Sheet::new(&app, &id, &format)?;
    let write = move |out: &mut dyn Write| {
        let mut book = sheet.begin(out, [sheet.format.time_column("신청 시각", "Joined at")])?;
        sheet.for_each(
            |campaign, after| waiters_after(campaign, after).take(BATCH).collect(),
            |Waiter { participant, joined_at }| {
                book.push(sheet.cells(participant).chain([sheet.format.time(Some(*joined_at))]))
            },
        )?;
        book.finish()?.flush()
    };
    Ok(workbook::send(&app, &format!("{id}-waitlist"), write).await)
}

/// `GET /v1/campaigns/{id}/draw/entrants.xlsx`
pub(crate) async fn entrants(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(filter): Query<EntrantFilter>,
    Query(format): Query<FormatOptions>,
) -> Result<Response, Problem> {
    let sheet = Sheet::new(&app, &id, &format)?;
    let write = move |out: &mut dyn Write| {
        let titles = [sheet.title("결과", "Result", 12), sheet.title("당첨 순서", "Rank", 12)];
        let mut book = sheet.begin(out, titles)?;
        sheet.for_each(
            |campaign, after| entrants_after(campaign, &filter, after).take(BATCH).collect(),
            |Entrant { participant, result, rank }| {
                let result = match result {
                    DrawResult::Pending => sheet.format.word("추첨 전", "Not drawn yet"),
                    DrawResult::Won => sheet.format.word("당첨", "Won"),
                    DrawResult::Lost => sheet.format.word("미당첨", "Lost"),
                };
                book.push(sheet.cells(participant).chain([Cell::Text(result), number(*rank)]))
            },
        )?;
        book.finish()?.flush()
    };
    Ok(workbook::send(&app, &format!("{id}-entrants"), write).await)
}

/// The columns that both lists have.
enum Column {
    User,
    Round,
    Choice(Box<str>),
    Quantity,
    DrawEntry,
    Position,
}

fn columns_of(campaign: &Campaign) -> Vec<Column> {
    let allotment = &campaign.spec().allotment;
    let mut columns = vec![Column::User];
    columns.extend(allotment.rounds().map(|_| Column::Round));
    columns.extend(allotment.choices().map(|axis| Column::Choice(axis.name().into())));
    columns.extend((allotment.max_quantity() > 1).then_some(Column::Quantity));
    columns.extend((campaign.spec().draw_seconds > 0).then_some(Column::DrawEntry));
    columns.push(Column::Position);
    columns
}

struct Sheet {
    app: Arc<RouteState>,
    id: String,
    offer: Offer,
    format: Format,
    columns: Vec<Column>,
}

impl Sheet {
    fn new(app: &Arc<RouteState>, id: &str, format: &FormatOptions) -> Result<Sheet, Problem> {
        let format = Format::new(format)?;
        let columns = app.read_campaign(id, |campaign, _| columns_of(campaign))?;
        Ok(Sheet { app: app.clone(), id: id.to_owned(), offer: app.offer(id), format, columns })
    }

    /// Writes the titles of the common columns, and then those of the list.
    fn begin<W: Write>(
        &self,
        out: W,
        own: impl IntoIterator<Item = (String, u8)>,
    ) -> io::Result<Workbook<W>> {
        let titles = self.columns.iter().map(|column| match column {
            Column::User => self.title("회원 ID", "User", 24),
            Column::Round => self.title("회차", "Round", 8),
            Column::Choice(name) => (self.offer.name_of(name, self.format.language).to_owned(), 16),
            Column::Quantity => self.title("수량", "Quantity", 9),
            Column::DrawEntry => self.title("응모 번호", "Entry", 24),
            Column::Position => self.title("대기 순번", "Waitlist position", 18),
        });
        Workbook::new(out, titles.chain(own).collect())
    }

    fn title(&self, korean: &'static str, english: &'static str, width: u8) -> (String, u8) {
        (self.format.word(korean, english).to_owned(), width)
    }

    /// Reads a list batch by batch, and writes each row while the state is not locked.
    fn for_each<After, Row>(
        &self,
        read: impl Fn(&Campaign, Option<&After>) -> Vec<(After, Row)>,
        mut write: impl FnMut(&Row) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut after = None;
        loop {
            let batch = self.app.read_campaign(&self.id, |campaign, _| read(campaign, after.as_ref()));
            let batch = batch.map_err(|_| io::ErrorKind::NotFound)?;
            let is_last = batch.len() < BATCH;
            for (cursor, row) in batch {
                write(&row)?;
                after = Some(cursor);
            }
            if is_last {
                return Ok(());
            }
        }
    }

    fn cells<'p>(&'p self, participant: &'p Participant) -> impl Iterator<Item = Cell<'p>> {
        self.columns.iter().map(|column| match column {
            Column::User => Cell::Text(&participant.user),
            Column::Round => number(participant.round),
            Column::Choice(name) => {
                let value = participant.choice.as_ref().and_then(|choice| choice.get(&**name));
                value.map_or(Cell::Empty, |value| Cell::Text(self.offer.name_of(value, self.format.language)))
            }
            Column::Quantity => Cell::Number(participant.quantity.into()),
            Column::DrawEntry => participant.draw_entry.as_deref().map_or(Cell::Empty, Cell::Text),
            Column::Position => number(participant.position),
        })
    }
}

fn number(value: Option<impl Into<u64>>) -> Cell<'static> {
    value.map_or(Cell::Empty, |value| Cell::Number(value.into()))
}
