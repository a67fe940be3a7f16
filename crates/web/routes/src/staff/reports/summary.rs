//! The sheets that stand before the winners in a report: a summary, and the tables of quantities.

use std::{
    io::{self, Write},
    sync::Arc,
};

use dibs_api::{
    Time,
    results::{ResultsBy, RowKind},
};
use dibs_sheets::{Cell, NumberFormat, Workbook};

use super::results::count_people;
use crate::{
    RouteState, quantities::sheet::QuantitySheet, table_reader::Uses, wire::problem::Problem,
    workbook::Format,
};

/// Excel's format `0.00%`.
const PERCENT: NumberFormat = NumberFormat::BuiltIn(10);

pub(super) struct Summary {
    title: String,
    at: Time,
    /// `None` unless every attempt is recorded.
    people: Option<u64>,
    /// A recall also ends reservations that could still have been paid.
    is_recalled: bool,
    /// The rounds, and then the values of each choice. All have the same total.
    tables: Vec<QuantitySheet>,
}

impl Summary {
    pub(super) async fn count(app: &Arc<RouteState>, id: &str, uses: &Uses) -> Result<Summary, Problem> {
        let spec = app.read_campaign(id, |campaign, _| campaign.spec().clone())?;
        let mut queries = Vec::from_iter(spec.allotment.choices().map(|axis| ResultsBy {
            by: Some(axis.name().into()),
            rows: Some(RowKind::Values),
            ..ResultsBy::default()
        }));
        if spec.allotment.rounds().is_some() || queries.is_empty() {
            queries.insert(0, ResultsBy::default());
        }

        let mut tables = Vec::new();
        for query in queries {
            tables.push(QuantitySheet::count(app, id, query, uses).await?);
        }
        let people = count_people(app, id).await?;
        let is_recalled = app.read_campaign(id, |campaign, _| campaign.recall_reason().is_some())?;
        Ok(Summary { title: spec.title.into(), at: Time(dibs_flow::now()), people, is_recalled, tables })
    }

    pub(super) fn has_known_uses(&self) -> bool {
        self.tables[0].total().counts.used.is_some()
    }

    /// Begins a workbook with these sheets.
    pub(super) fn write<W: Write>(&self, out: W, format: &Format) -> io::Result<Workbook<W>> {
        let mut book = Workbook::new(out, vec![(self.title.clone(), 32), (String::new(), 22)])?;
        book.name_sheet(format.word("요약", "Summary"));
        for (label, cell) in self.lines(format) {
            if !matches!(cell, Cell::Empty) {
                book.push([Cell::Text(&label), cell])?;
            }
        }

        for table in &self.tables {
            let Some(name) = table.row_title(format) else { continue };
            book.add_sheet(table.titles(format))?;
            book.name_sheet(&name);
            table.write_rows(&mut book, format)?;
        }
        Ok(book)
    }

    fn lines(&self, format: &Format) -> Vec<(String, Cell<'static>)> {
        let total = self.tables[0].total();
        let counts = &total.counts;
        let line = |korean, english, cell| (format.word(korean, english).to_owned(), cell);
        let time = |korean, english, at| (format.time_column(korean, english).0, format.time(at));
        let number = |number: Option<u64>| number.map_or(Cell::Empty, Cell::Number);
        let unless_zero = |units: u64| number(Some(units).filter(|units| *units > 0));

        let used = counts.used.map_or(Cell::Text(format.word("확인 불가", "Unknown")), Cell::Number);
        let rate = match counts.used {
            Some(used) if counts.won > 0 => Cell::Formatted(used as f64 / counts.won as f64, &PERCENT),
            _ => Cell::Empty,
        };
        let left = if total.is_past { Cell::Empty } else { Cell::Number(counts.left) };
        vec![
            time("기준 시각", "As of", Some(self.at)),
            time("오픈 시각", "Opened at", total.opens_at),
            line("참여 고객", "People who tried", number(self.people)),
            line("수량", "Quantity", number(counts.quantity)),
            line("당첨", "Won", Cell::Number(counts.won)),
            line("확정 대기", "Pending", unless_zero(counts.pending)),
            line("취소", "Cancelled", unless_zero(total.released - total.lapsed)),
            if self.is_recalled {
                line("발급 전 종료", "Ended before issue", unless_zero(total.lapsed))
            } else {
                line("미결제", "Not paid", unless_zero(total.lapsed))
            },
            line("사용", "Used", used),
            time("사용 집계 시각", "Uses as of", self.tables[0].uses_read_earlier_at()),
            line("사용률", "Use rate", rate),
            if counts.left_is_bound {
                line("남음(최대)", "Left (at most)", left)
            } else {
                line("남음", "Left", left)
            },
            line("미수령", "Not claimed", number(total.unclaimed)),
            time("소진 시각", "Sold out at", total.first_sold_out_at),
        ]
    }
}
