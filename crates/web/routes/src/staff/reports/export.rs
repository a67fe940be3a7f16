//! The list of winners as a workbook. It is sent while it is written, so a million rows need no more memory
//! than a thousand.

use std::{
    io::{self, Write},
    sync::Arc,
};

use axum::{extract::State, response::Response};
use dibs_api::{
    claims::CancelReason,
    results::{ResultsBy, Winner, WinnerFilter, WinnerState},
};
use dibs_console::Offer;
use dibs_decide::Campaign;
use dibs_flow::{now, rows::Coupon};
use dibs_model::{Rank, allotment::Axis};
use dibs_sheets::{Cell, Workbook};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::runtime::Handle;

use super::{
    summary::Summary,
    winners::{map_wins, matcher, winner, with_user_id},
};
use crate::{
    RouteState,
    caller::access::Caller,
    downloads,
    quantities::sheet::QuantitySheet,
    table_reader::{self, BATCH, Demand, Uses},
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    workbook::{self, Format, FormatOptions},
};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct ExportOptions {
    /// Leaves out cancelled coupons, and wins that have no coupon.
    #[serde(default)]
    without_cancelled: bool,
    /// Adds a last sheet with the quantities of the whole campaign.
    #[serde(default)]
    with_quantities: bool,
    /// Begins with a summary and the tables of quantities, and names the sheets.
    #[serde(default)]
    as_report: bool,
}

/// `GET /v1/campaigns/{id}/winners.xlsx`: the winners up to the rank that is the highest now, as a download.
pub(crate) async fn export(
    caller: Caller,
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(filter): Query<WinnerFilter>,
    Query(format): Query<FormatOptions>,
    Query(options): Query<ExportOptions>,
) -> Result<Response, Problem> {
    let format = Format::new(&format)?;
    let (columns, last) = app.read_campaign(&id, |campaign, _| (columns_of(campaign), campaign.ranks()))?;
    let is_recalled = app.read_campaign(&id, |campaign, _| campaign.recall_reason().is_some())?;
    let uses =
        if options.with_quantities || options.as_report { app.uses_of(&id).await } else { Uses::Unknown };
    let quantities = if options.with_quantities {
        Some(QuantitySheet::count(&app, &id, ResultsBy::default(), &uses).await?)
    } else {
        None
    };
    let summary = if options.as_report { Some(Summary::count(&app, &id, &uses).await?) } else { None };

    downloads::record_file(&app, &caller, downloads::WINNERS, &id).await;
    let filter = with_user_id(&app, &id, filter);
    let name = format!("{id}-{}", if options.as_report { "report" } else { "winners" });
    let export = Export {
        offer: app.offer(&id),
        app: app.clone(),
        id,
        filter,
        without_cancelled: options.without_cancelled,
        is_recalled,
        last,
        columns,
        format,
        quantities,
        summary,
    };
    let runtime = Handle::current();
    Ok(workbook::send(&app, &name, move |out| export.write(out, &runtime)).await)
}

enum Column {
    Rank,
    User,
    Code,
    Round,
    Choice(Box<str>),
    Quantity,
    State,
    WonAt,
    ValidUntil,
    RedeemedAt,
    RedeemedBy,
    CancelReason,
    Payment,
}

fn columns_of(campaign: &Campaign) -> Vec<Column> {
    use Column::{
        CancelReason, Choice, Code, Payment, Quantity, Rank, RedeemedAt, RedeemedBy, Round, State, User,
        ValidUntil, WonAt,
    };
    let allotment = &campaign.spec().allotment;
    let mut columns = vec![Rank, User, Code];
    columns.extend(allotment.rounds().map(|_| Round));
    columns.extend(allotment.choices().map(Axis::name).map(|name| Choice(name.into())));
    columns.extend((allotment.max_quantity() > 1).then_some(Quantity));
    columns.extend([State, WonAt, ValidUntil, RedeemedAt, RedeemedBy, CancelReason]);
    columns.extend(campaign.has_payments().then_some(Payment));
    columns
}

impl Format {
    fn outcome(&self, outcome: WinnerState) -> &'static str {
        match outcome {
            WinnerState::Unused => self.word("사용 전", "Unused"),
            WinnerState::Used => self.word("사용 완료", "Used"),
            WinnerState::Expired => self.word("기한 만료", "Expired"),
            WinnerState::Cancelled => self.word("취소됨", "Cancelled"),
            WinnerState::Queued => self.word("입장 대기", "Queued"),
            WinnerState::Held => self.word("결제 대기", "Awaiting payment"),
            WinnerState::Lapsed => self.word("미결제", "Not paid"),
            WinnerState::Unknown => self.word("확인 불가", "Unknown"),
        }
    }

    fn reason(&self, reason: CancelReason) -> &'static str {
        match reason {
            CancelReason::CustomerRequest => self.word("고객 요청", "Customer's request"),
            CancelReason::Abuse => self.word("부정 참여", "Abuse"),
            CancelReason::Mistake => self.word("잘못 발급", "Mistake"),
            CancelReason::Other => self.word("기타", "Other"),
        }
    }
}

/// Whether the summary counts a win in this state as won.
fn counts_as_won(state: WinnerState) -> bool {
    match state {
        WinnerState::Unused | WinnerState::Used | WinnerState::Expired | WinnerState::Unknown => true,
        WinnerState::Cancelled | WinnerState::Queued | WinnerState::Held | WinnerState::Lapsed => false,
    }
}

struct Export {
    app: Arc<RouteState>,
    id: String,
    offer: Offer,
    filter: WinnerFilter,
    without_cancelled: bool,
    is_recalled: bool,
    /// Later wins are left out, so that the file of a running event ends.
    last: Rank,
    columns: Vec<Column>,
    format: Format,
    quantities: Option<QuantitySheet>,
    summary: Option<Summary>,
}

impl Export {
    /// Writes the workbook to `out`, one batch of ranks at a time. Blocks, and uses `runtime` to read in the
    /// shop's table which coupons are used.
    fn write(&self, out: impl Write, runtime: &Handle) -> io::Result<()> {
        let mut book = self.begin(out)?;
        let now = now();

        let mut after = 0;
        let mut is_table_readable = true;
        while after < self.last {
            // This advances `after` to the end of the batch.
            let (ranks, coupons) = self.next_batch(&mut after)?;

            // Once the table has failed, show the uses as unknown. Otherwise each further batch would wait
            // for its own timeout.
            let read = if is_table_readable {
                runtime.block_on(self.app.try_read_uses(&coupons, Demand::Report)).ok()
            } else {
                None
            };
            is_table_readable = read.is_some();
            let mut readings = read.unwrap_or_else(|| table_reader::unknown(&coupons)).into_iter();

            let mut winners = map_wins(&self.app, &self.id, &ranks, |campaign, win| {
                winner(&self.app, campaign, win, readings.next().unwrap_or_default(), now)
            });
            winners.retain(|winner| self.filter.state.is_none_or(|state| winner.state == state));
            winners.retain(|winner| !self.without_cancelled || counts_as_won(winner.state));
            for winner in &winners {
                book.push(self.columns.iter().map(|column| self.cell(column, winner)))?;
            }
        }

        if let Some(sheet) = &self.quantities {
            book.add_sheet(sheet.titles(&self.format))?;
            sheet.write_rows(&mut book, &self.format)?;
        }
        book.finish()?.flush()
    }

    /// Writes what comes before the first winner.
    fn begin<W: Write>(&self, out: W) -> io::Result<Workbook<W>> {
        let titles = self.columns.iter().map(|column| self.title(column)).collect();
        let Some(summary) = &self.summary else { return Workbook::new(out, titles) };

        let mut book = summary.write(out, &self.format)?;
        book.add_sheet(titles)?;
        book.name_sheet(self.format.word("당첨자", "Winners"));
        Ok(book)
    }

    /// Whether a report calls the uses unknown, such as those of a partner's codes.
    fn lacks_uses(&self) -> bool {
        self.summary.as_ref().is_some_and(|summary| !summary.has_known_uses())
    }

    /// The ranks of the next wins that match, each with its coupon if its row must be read. Moves `after` on.
    fn next_batch(&self, after: &mut Rank) -> io::Result<(Vec<Rank>, Vec<Option<Coupon>>)> {
        let state = self.app.flow.partition(&self.id).state();
        let campaign = state.campaign(&self.id).ok_or(io::ErrorKind::NotFound)?;
        let wins: Vec<_> = campaign.wins_after(*after).take(BATCH).collect();
        *after = wins.last().map_or(self.last, |win| win.rank);

        let is_meant = matcher(&self.filter, &self.app, campaign);
        let wins = wins.iter().filter(|win| is_meant(win));
        Ok(wins.map(|win| (win.rank, self.app.coupon_to_read(campaign, win))).unzip())
    }

    /// The title of a column, and its width.
    fn title(&self, column: &Column) -> (String, u8) {
        let word = |korean, english| self.format.word(korean, english).to_owned();
        let time = |korean, english| self.format.time_column(korean, english);
        match column {
            Column::Rank => (word("순서", "Rank"), 9),
            Column::User => (word("회원 ID", "User"), 24),
            Column::Code => (word("쿠폰 번호", "Coupon code"), 24),
            Column::Round => (word("회차", "Round"), 8),
            Column::Choice(name) => (self.offer.name_of(name, self.format.language).to_owned(), 16),
            Column::Quantity => (word("수량", "Quantity"), 9),
            Column::State => (word("상태", "State"), 16),
            Column::WonAt => time("당첨 시각", "Won at"),
            Column::ValidUntil => time("사용 기한", "Valid until"),
            Column::RedeemedAt => time("사용 시각", "Used at"),
            Column::RedeemedBy => (word("사용처", "Used by"), 20),
            Column::CancelReason => (word("취소 사유", "Reason for cancelling"), 20),
            Column::Payment => (word("결제 주문", "Paid by order"), 28),
        }
    }

    /// Returns what a winner's row has in this column.
    fn cell<'w>(&'w self, column: &Column, winner: &'w Winner) -> Cell<'w> {
        let terms = &winner.terms;
        let format = &self.format;
        let text = |text: Option<&'w str>| text.map_or(Cell::Empty, Cell::Text);

        match column {
            Column::Rank => Cell::Number(winner.rank.into()),
            Column::User => Cell::Text(&winner.user),
            Column::Code => text(winner.code.as_deref()),
            Column::Round => terms.round.map(u64::from).map_or(Cell::Empty, Cell::Number),
            Column::Choice(name) => {
                let value = terms.choice.as_ref().and_then(|choice| choice.get(&**name));
                text(value.map(|value| self.offer.name_of(value, format.language)))
            }
            Column::Quantity => Cell::Number(terms.quantity.unwrap_or(1).into()),
            Column::State if winner.state == WinnerState::Unused && self.lacks_uses() => {
                Cell::Text(format.word("발급됨", "Issued"))
            }
            Column::State if winner.state == WinnerState::Lapsed && self.is_recalled => {
                Cell::Text(format.word("발급 전 종료", "Ended before issue"))
            }
            Column::State => Cell::Text(format.outcome(winner.state)),
            Column::WonAt => format.time(Some(winner.won_at)),
            Column::ValidUntil => format.time(winner.valid_until),
            Column::RedeemedAt => format.time(winner.redeemed_at),
            Column::Payment => text(winner.confirming_order.as_deref()),
            Column::RedeemedBy => text(winner.redeemed_by.as_deref()),
            Column::CancelReason if winner.replaced_by_rank.is_some() => {
                text(Some(format.word("재발급", "Replaced")))
            }
            Column::CancelReason => text(winner.cancel_reason.map(|reason| format.reason(reason))),
        }
    }
}
