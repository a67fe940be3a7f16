//! A table of quantities as a sheet for Excel.

use std::{
    io::{self, Write},
    sync::Arc,
};

use dibs_api::{
    Time,
    quantities::{QuantityRow, QuantityTable, RowState},
    results::ResultsBy,
};
use dibs_console::Offer;
use dibs_sheets::{Cell, Workbook};

use super::table::find_axis;
use crate::{RouteState, table_reader::Uses, wire::problem::Problem, workbook::Format};

enum Column {
    Round,
    Value(String),
    OpensAt,
    Quantity,
    Won,
    Pending,
    Used,
    Left,
    State,
    SoldOutAt,
    Unclaimed,
    UsesAsOf,
}

pub(crate) struct QuantitySheet {
    table: QuantityTable,
    columns: Vec<Column>,
    offer: Offer,
    /// When the uses were read, if that was before the request.
    uses_read_earlier_at: Option<Time>,
}

impl QuantitySheet {
    /// Counts the quantities of a campaign, and selects the columns that have something to show.
    pub(crate) async fn count(
        app: &Arc<RouteState>,
        id: &str,
        query: ResultsBy,
        uses: &Uses,
    ) -> Result<QuantitySheet, Problem> {
        let allotment = app.read_campaign(id, |campaign, _| campaign.spec().allotment.clone())?;
        let axis = find_axis(&allotment, query.by.as_deref())?;
        let offer = app.offer(id);
        let uses_read_earlier_at = uses.read_earlier_at();
        let uses = uses.clone();
        let id = id.to_owned();
        let table = app.scan(move |app| app.count_table(&id, &query, &uses)).await?;

        let mut columns = Vec::new();
        if table.rows.iter().any(|row| row.round.is_some()) {
            columns.push(Column::Round);
        }
        if table.rows.iter().any(|row| row.value.is_some()) {
            columns.extend(axis.map(|axis| Column::Value(allotment.axes()[axis].name().into())));
        }
        columns.extend([Column::OpensAt, Column::Quantity, Column::Won, Column::Used, Column::Left]);
        if table.total.counts.pending > 0 {
            columns.push(Column::Pending);
        }
        columns.extend([Column::State, Column::SoldOutAt, Column::Unclaimed]);
        columns.extend(uses_read_earlier_at.map(|_| Column::UsesAsOf));

        Ok(QuantitySheet { table, columns, offer, uses_read_earlier_at })
    }

    pub(crate) fn total(&self) -> &QuantityRow {
        &self.table.total
    }

    pub(crate) fn uses_read_earlier_at(&self) -> Option<Time> {
        self.uses_read_earlier_at
    }

    /// What its rows are, such as "Round" or "Store". `None` if it has only the row of the whole campaign.
    pub(crate) fn row_title(&self, format: &Format) -> Option<String> {
        let first =
            self.columns.first().filter(|column| matches!(column, Column::Round | Column::Value(_)))?;
        Some(self.title(first, format).0)
    }

    /// The title of each column, and its width.
    pub(crate) fn titles(&self, format: &Format) -> Vec<(String, u8)> {
        self.columns.iter().map(|column| self.title(column, format)).collect()
    }

    pub(crate) fn write_rows(&self, book: &mut Workbook<impl Write>, format: &Format) -> io::Result<()> {
        for row in &self.table.rows {
            book.push(self.columns.iter().map(|column| self.cell(column, row, format)))?;
        }

        let label = Cell::Text(format.word("합계", "Total"));
        let sums = self.columns[1..].iter().map(|column| match column {
            Column::OpensAt | Column::State | Column::SoldOutAt | Column::Unclaimed => Cell::Empty,
            _ => self.cell(column, &self.table.total, format),
        });
        book.push([label].into_iter().chain(sums))
    }

    fn title(&self, column: &Column, format: &Format) -> (String, u8) {
        let title = match column {
            Column::OpensAt => return format.time_column("오픈 시각", "Opens at"),
            Column::SoldOutAt => return format.time_column("소진 시각", "Sold out at"),
            Column::UsesAsOf => return format.time_column("사용 집계 시각", "Uses as of"),
            Column::Round => format.word("회차", "Round"),
            Column::Value(name) => self.offer.name_of(name, format.language),
            Column::Quantity => format.word("수량", "Quantity"),
            Column::Won => format.word("당첨", "Won"),
            Column::Pending => format.word("확정 대기", "Pending"),
            Column::Used => format.word("사용", "Used"),
            Column::Left if self.table.total.counts.left_is_bound => {
                format.word("남음(최대)", "Left (at most)")
            }
            Column::Left => format.word("남음", "Left"),
            Column::State => format.word("상태", "State"),
            Column::Unclaimed => format.word("미수령", "Not claimed"),
        };
        (title.to_owned(), 14)
    }

    fn cell<'a>(&'a self, column: &Column, row: &'a QuantityRow, format: &Format) -> Cell<'a> {
        match column {
            Column::Round => number_or_empty(row.round.map(u64::from)),
            Column::Value(_) => match &row.value {
                Some(value) => Cell::Text(self.offer.name_of(value, format.language)),
                None => Cell::Empty,
            },
            Column::OpensAt => format.time(row.opens_at),
            Column::Quantity => number_or_empty(row.counts.quantity),
            Column::Won => Cell::Number(row.counts.won),
            Column::Pending => Cell::Number(row.counts.pending),
            Column::Used => {
                row.counts.used.map_or(Cell::Text(format.word("확인 불가", "Unknown")), Cell::Number)
            }
            Column::Left => Cell::Number(row.counts.left),
            Column::State if row.counts.quantity == Some(0) => {
                Cell::Text(format.word("오픈 안 함", "No opening"))
            }
            Column::State => Cell::Text(state_word(row.state, format)),
            Column::SoldOutAt => format.time(row.first_sold_out_at),
            Column::UsesAsOf => format.time(self.uses_read_earlier_at),
            Column::Unclaimed => number_or_empty(row.unclaimed),
        }
    }
}

fn number_or_empty(number: Option<u64>) -> Cell<'static> {
    number.map_or(Cell::Empty, Cell::Number)
}

fn state_word(state: RowState, format: &Format) -> &'static str {
    match state {
        RowState::Scheduled => format.word("오픈 예정", "Scheduled"),
        RowState::Open => format.word("진행 중", "Open"),
        RowState::Paused => format.word("일시 정지", "Paused"),
        RowState::SoldOut => format.word("소진", "Sold out"),
        RowState::Over => format.word("마감", "Over"),
        RowState::Ended => format.word("종료", "Ended"),
    }
}
