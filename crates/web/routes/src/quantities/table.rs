//! Selects the rows of a table, and counts their wins.

use std::collections::BTreeMap;

use dibs_api::{
    quantities::{QuantityRow, QuantityTable},
    results::{ResultsBy, RowKind},
};
use dibs_decide::{Campaign, Win};
use dibs_model::{Allotment, Rank, Timestamp, allotment::Part};

use super::row::{RowMaker, WinSums, is_used_at_partner};
use crate::{RouteState, table_reader::Uses, wire::problem::Problem};

/// Most rounds of a table that have begun.
const PAST_ROUNDS: u32 = 20_000;
/// Most rounds of a table that are to come. Rounds without an end would give 100,000 rows.
const COMING_ROUNDS: u32 = 1_000;
/// Wins that are counted at once. The decider waits meanwhile.
const WINS_AT_ONCE: usize = 10_000;
/// Rows that are made at once. The decider waits meanwhile.
const ROWS_AT_ONCE: usize = 16;

/// The index of the choice that `by` names. The default is the first one.
pub(crate) fn find_axis(allotment: &Allotment, by: Option<&str>) -> Result<Option<usize>, Problem> {
    let mut axes = allotment.axes().iter();
    let Some(name) = by else { return Ok(axes.position(|axis| !axis.is_fact())) };
    let found = axes.position(|axis| axis.name() == name);
    found.map(Some).ok_or_else(|| Problem::invalid("by must be the name of a choice of the campaign"))
}

/// A table that is being counted. It works in short steps, so that the decider can run between them.
pub(super) struct TableBuilder {
    now: Timestamp,
    axis: Option<usize>,
    kind: RowKind,
    /// The part that all rows add up to.
    selection: Part,
    parts: Vec<Part>,
    omitted_rounds: u32,
    /// The rank after which wins are still to be counted. `None` when all are.
    next_wins_after: Option<Rank>,
    wins: BTreeMap<Part, WinSums>,
    total_wins: WinSums,
    rows: Vec<QuantityRow>,
}

impl TableBuilder {
    /// Decides which rows the table has: one for each round, one for each value of a choice ("axis"), or only
    /// the selected part. [`TableBuilder::step`] counts them.
    pub(super) fn new(
        campaign: &Campaign,
        query: &ResultsBy,
        now: Timestamp,
    ) -> Result<TableBuilder, Problem> {
        let allotment = &campaign.spec().allotment;
        let axis = find_axis(allotment, query.by.as_deref())?;
        let selection = parse_selection(campaign, axis, query)?;
        let has_rounds = allotment.rounds().is_some();
        let kind = query.rows.unwrap_or(if has_rounds { RowKind::Rounds } else { RowKind::Values });

        let selects_all_rounds = selection.round == 0;
        let mut omitted_rounds = 0;
        let parts = match (kind, axis) {
            (RowKind::Rounds, _) if has_rounds && selects_all_rounds => {
                // There can be very many rounds, so only those around the current one get a row.
                let last = *campaign.claimable_rounds().end();
                let current = campaign.spec().round_at(now).min(last);
                let shown = current.saturating_sub(PAST_ROUNDS) + 1..=last.min(current + COMING_ROUNDS);

                omitted_rounds = last - shown.clone().count() as u32;
                shown.map(|round| Part { round, ..selection }).collect()
            }
            (RowKind::Values, Some(axis)) if selection.value.is_none() => {
                let values = allotment.axes()[axis].parts();
                values
                    .map(|(_, combination)| Part { value: Some((axis as u8, combination)), ..selection })
                    .collect()
            }
            _ => vec![selection],
        };

        Ok(TableBuilder {
            now,
            axis,
            kind,
            selection,
            parts,
            omitted_rounds,
            next_wins_after: Some(campaign.rank_before_round(selection.round)),
            wins: BTreeMap::new(),
            total_wins: WinSums::default(),
            rows: Vec::new(),
        })
    }

    /// Does all steps at once, for a campaign that the decider does not use.
    pub(super) fn build(mut self, campaign: &Campaign, uses: &Uses) -> QuantityTable {
        loop {
            if let Some(table) = self.step(campaign, uses) {
                return table;
            }
        }
    }

    /// Does a limited amount of work, so that the caller can release the state between steps. Returns the
    /// table after the last step, and `None` before.
    fn step(&mut self, campaign: &Campaign, uses: &Uses) -> Option<QuantityTable> {
        // First count the wins. `next_wins_after` stays `None` once the last one is counted.
        if let Some(after) = self.next_wins_after.take() {
            for win in campaign.wins_after(after).take(WINS_AT_ONCE) {
                self.count_win(campaign, &win, uses);
                self.next_wins_after = (win.rank < campaign.ranks()).then_some(win.rank);
            }
        }
        if self.next_wins_after.is_some() {
            return None;
        }

        // Then make the rows.
        let maker = RowMaker::new(campaign, self.now, self.parts.len());
        for part in self.parts.iter().skip(self.rows.len()).take(ROWS_AT_ONCE) {
            self.rows.push(maker.make(*part, self.wins.get(part).copied().unwrap_or_default()));
        }
        if self.rows.len() < self.parts.len() {
            return None;
        }

        let mut total = RowMaker::new(campaign, self.now, 1).make(self.selection, self.total_wins);
        if is_used_at_partner(campaign) && !self.total_wins.has_uses() {
            for row in self.rows.iter_mut().chain([&mut total]) {
                row.counts.used = None;
            }
        }

        let left_in_rows: u64 = self.rows.iter().map(|row| row.counts.left).sum();
        Some(QuantityTable {
            rows: std::mem::take(&mut self.rows),
            omitted_rounds: self.omitted_rounds,
            rows_share_units: left_in_rows > total.counts.left,
            total,
        })
    }

    fn count_win(&mut self, campaign: &Campaign, win: &Win<'_>, uses: &Uses) {
        let own = campaign.part_of(win, self.axis);
        if self.selection != Part::default() && !own.and_wider().contains(&self.selection) {
            return;
        }

        let row = match self.kind {
            RowKind::Rounds => Part { round: own.round, ..self.selection },
            RowKind::Values => Part { value: own.value, ..self.selection },
        };
        let reading = uses.of(win);
        self.wins.entry(row).or_default().add(campaign, win, reading);
        self.total_wins.add(campaign, win, reading);
    }
}

fn parse_selection(campaign: &Campaign, axis: Option<usize>, query: &ResultsBy) -> Result<Part, Problem> {
    let mut part = Part::default();

    if let Some(round) = query.round {
        if round == 0 || !campaign.claimable_rounds().contains(&round) {
            return Err(Problem::invalid("the campaign has no such round").field("round"));
        }
        part.round = round;
    }

    if let Some(value) = &query.value {
        let axis = axis.ok_or_else(|| Problem::invalid("the campaign has no choices").field("value"))?;
        let combination = campaign.spec().allotment.axes()[axis].part(Some(value));
        part.value = Some((axis as u8, combination.map_err(|why| Problem::invalid(why).field("value"))?));
    }
    Ok(part)
}

impl RouteState {
    /// Counts a table of a campaign. The work grows with its wins and rows, so call it on a blocking thread.
    pub(crate) fn count_table(
        &self,
        id: &str,
        query: &ResultsBy,
        uses: &Uses,
    ) -> Result<QuantityTable, Problem> {
        let mut work = None;
        loop {
            let step = self.read_campaign(id, |campaign, now| -> Result<_, Problem> {
                // A change between two steps can renumber the rounds and values, so the count begins again.
                let allotment = &campaign.spec().allotment;
                let (_, builder) = match work.take().filter(|(counted, _)| counted == allotment) {
                    Some(begun) => work.insert(begun),
                    None => work.insert((allotment.clone(), TableBuilder::new(campaign, query, now)?)),
                };
                Ok(builder.step(campaign, uses))
            });
            if let Some(table) = step?? {
                return Ok(table);
            }
        }
    }
}
