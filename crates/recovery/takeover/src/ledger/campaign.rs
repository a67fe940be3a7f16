//! Builds the commands that recover one campaign from its rows in the ledger.

use dibs_decide::{Campaign, ChangeKind, Win};
use dibs_flow::rows::campaign_row;
use dibs_ledger::{CampaignState, Coupon, CouponStatus};
use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, Command, LostRanks, LostWin, Rank, Validity, Verdict,
};

use super::LostEnd;
use crate::{
    TakeOverError,
    commands::{ACTOR, send_all},
    difference::{LostRows, has_same_terms},
    restore::last_lost_rank,
};

impl LostEnd<'_> {
    /// Appends the commands that bring the lost changes of one campaign back into the log, from its rows in
    /// the ledger. Creates the campaign if the backup lacks it.
    pub(super) async fn take_back_campaign(&self, rows: &LostRows) -> Result<(), TakeOverError> {
        let id =
            CampaignId::new(&rows.campaign.id).map_err(|error| TakeOverError::Conflict(error.to_string()))?;

        let known_codes =
            self.partition.state().campaign(id.as_str()).map(|campaign| campaign.spec().codes.clone());
        if known_codes.is_none() {
            self.create(&id, &rows.campaign).await?;
        }

        // A pattern gives the same codes again. Any other code must come back from its row.
        if !matches!(known_codes, Some(CodeSource::Pattern(_))) {
            let codes = rows.coupons.iter().filter_map(|row| row.code.as_deref());
            self.flow.import_codes(&id, codes)?;
            self.flow.announce_codes(&id, ACTOR).await?;
        }

        let commands = {
            let state = self.partition.state();
            let campaign = state.campaign(id.as_str()).expect("it exists now");
            let mut commands = self.prepare(campaign, rows);
            commands.extend(self.keep_codes(campaign, &rows.coupons));
            commands.extend(self.recover_coupons(campaign, rows));
            commands.extend(self.set_phase(&rows.campaign, known_codes.is_none()));
            commands.into_iter().map(|command| (id.as_str(), command)).collect::<Vec<_>>()
        };

        let verdicts = send_all(self.partition, &commands, ACTOR).await?;
        for ((_, command), verdict) in commands.iter().zip(verdicts) {
            if let Command::Recover(win) = command
                && verdict != Verdict::Done
            {
                return Err(TakeOverError::Conflict(format!(
                    "the log rejects rank {} of {id}: {}",
                    win.rank,
                    verdict.name()
                )));
            }
        }

        self.report_conflicts(rows);
        Ok(())
    }

    /// Logs overselling and double spending that happened because the campaign continued while the ledger was
    /// unavailable.
    ///
    /// Example: the backup has 60 of 100 units sold, and this server sells the other 40.
    /// The ledger then shows 10 lost wins, so the campaign is oversold and its stock grows to 110.
    fn report_conflicts(&self, rows: &LostRows) {
        let id = &rows.campaign.id;
        let state = self.partition.state();
        let campaign = state.campaign(id).expect("it exists now");

        let has_restocked = campaign
            .changes()
            .any(|change| &*change.actor == ACTOR && matches!(change.kind, ChangeKind::Restock { .. }));
        let stock = rows.campaign.stock;
        if campaign.stock() > stock && has_restocked {
            let won = campaign.live();
            tracing::error!(%id, won, stock, "oversold: coupons of the ledger were sold again. The stock now includes them");
        }

        for row in &rows.coupons {
            let rank = row.rank;
            if let (Some(first_at), Some(logged)) = (row.redeemed_at, campaign.redemption(rank))
                && logged.at != first_at
            {
                tracing::error!(%id, rank, first_by = row.redeemed_by.as_deref(), "the coupon was redeemed twice");
            }

            let limit = campaign.spec().per_user_limit as usize;
            if campaign.lost_offset(rank).is_some()
                && !campaign.is_closed()
                && limit > 0
                && campaign.wins_of(&row.user).filter(|win| win.status.is_live()).count() > limit
            {
                tracing::error!(%id, rank, "the winner has more coupons than the limit per user");
            }
        }
    }

    /// Creates a campaign that was lost as a whole. The ledger does not have its pattern, so its codes count
    /// as imported.
    async fn create(&self, id: &CampaignId, row: &dibs_ledger::Campaign) -> Result<(), TakeOverError> {
        let spec = CampaignSpec {
            opens_at: row.opens_at,
            closes_at: row.closes_at,
            codes: CodeSource::Imported,
            validity: Validity { until: row.valid_until, days: row.valid_days, remind_days: 0 },
            data: row.data.as_deref().unwrap_or_default().into(),
            ..CampaignSpec::new(&row.title, row.stock)
        };

        match self.partition.command(id.as_str(), &dibs_flow::salted_create(spec), ACTOR).await?.verdict {
            Verdict::Created => {
                tracing::warn!(%id, "the campaign is newer than the backup. It gets its coupons from the ledger, and is closed");
                Ok(())
            }
            other => {
                Err(TakeOverError::Conflict(format!("the log rejects the campaign {id}: {}", other.name())))
            }
        }
    }

    /// The idempotency key of commands that must count once.
    fn key(&self) -> String {
        format!("restore-{}", self.restore.offset)
    }

    /// Returns the commands that set lost ranks aside, hold back sales until `settle`, and repeat lost
    /// restocks.
    fn prepare(&self, campaign: &Campaign, rows: &LostRows) -> Vec<Command<'static>> {
        let mut commands = Vec::new();
        let in_backup = self.copy.campaign(&rows.campaign.id);
        // The units by which lost restocks have raised the stock.
        let added = in_backup.map_or(0, |in_backup| rows.campaign.stock.saturating_sub(in_backup.stock()));
        let has_new_wins =
            rows.coupons.iter().any(|row| campaign.win_by_rank(row.rank).is_none_or(|win| !win.issued));
        let has_cancelled = rows.coupons.iter().any(|row| row.status == CouponStatus::Cancelled);
        if has_new_wins || has_cancelled || added > 0 {
            let highest_rank = rows.coupons.last().map_or(0, |row| row.rank);
            let to = if highest_rank > campaign.last_used_rank() {
                last_lost_rank(campaign, highest_rank, self.restore.since, self.restore.at)
            } else {
                campaign.last_used_rank()
            };
            commands.push(Command::SetAside(LostRanks { to, wait: true }));
        }

        // Without a stock, a higher total comes from rows that the ledger does not have.
        let is_restocked = added > 0 && campaign.spec().stock.is_some();
        if is_restocked {
            commands.push(Command::restock(added, self.key()));
        }
        if is_restocked && !campaign.spec().allotment.limits().is_empty() {
            tracing::warn!(id = %rows.campaign.id, added, "a lost restock is back in the stock. If it had --per, those limits stay lower. Do not repeat it: that adds its stock twice");
        }

        if in_backup.is_some_and(|in_backup| was_changed(in_backup, &rows.campaign)) {
            tracing::warn!(id = %rows.campaign.id, "the campaign was changed after the backup was made: repeat `dibs campaign change`");
        }
        commands
    }

    /// Removes the imported codes of these rows from the unused ones, so that two winners never share a code.
    ///
    /// Example: the row of rank 61 has no code, and that of rank 62 has code 61.
    /// Rank 61 is recovered first, and must not get code 61 as the next unused one.
    fn keep_codes(&self, campaign: &Campaign, rows: &[Coupon]) -> Vec<Command<'static>> {
        let codes = rows.iter().filter_map(|row| row.code.as_deref());
        let codes: Vec<_> = codes.filter(|_| campaign.spec().codes == CodeSource::Imported).collect();
        let numbers = self.flow.codes().numbers(campaign.id(), Some(&codes));
        let ranges = numbers.chunk_by(|a, b| a + 1 == *b);
        ranges.map(|range| Command::RemoveCodes { from: range[0], to: range[range.len() - 1] }).collect()
    }

    /// Returns the commands that recover these rows. Cancellations come first, or a win would raise the stock
    /// and allow overselling.
    ///
    /// Example: 100 of 100 units are sold. In the lost records, rank 7 was cancelled and rank 101 won its
    /// unit. Recovering rank 101 first would raise the stock to 101, and the cancellation would then put an
    /// extra unit on sale.
    fn recover_coupons(&self, campaign: &Campaign, lost: &LostRows) -> Vec<Command<'static>> {
        let rows = &lost.coupons;
        let stock = campaign.stock().max(lost.campaign.stock);
        let recover = |row: &&Coupon| self.recover_coupon(campaign, row, lost.campaign.valid_days);

        // The log has the wins of the `known` rows, and lacks those of the `new` ones.
        let (known, mut new): (Vec<_>, Vec<_>) =
            rows.iter().partition(|row| campaign.win_by_rank(row.rank).is_some());
        let is_cancelled = |row: &Coupon| row.status == CouponStatus::Cancelled;
        new.sort_by_key(|row| !is_cancelled(row));
        let mut commands: Vec<_> = known.iter().flat_map(recover).collect();

        // Count whether the stock has room for the new wins.
        let is_live = |row: &Coupon| campaign.win_by_rank(row.rank).is_some_and(|win| win.status.is_live());
        let units = |row: &&Coupon| row.terms.as_ref().map_or(1, |terms| u64::from(terms.quantity));
        let freed: u64 = known.iter().filter(|row| is_cancelled(row) && is_live(row)).map(units).sum();
        // A cancelled win is recovered and then cancelled again, so it briefly needs its units.
        let needed = new.iter().filter(|row| !is_cancelled(row)).map(units).sum::<u64>();
        let needed = needed.max(new.iter().map(units).max().unwrap_or(0));

        // Reservations and queued wins have no rows. If units are short, some of them expired or were
        // cancelled in the lost records. Keeping them oversells. Example: the stock is 100, the backup has 95
        // coupons and 5 reservations, and the ledger has 2 new wins. The 2 oldest reservations are cancelled.
        let mut surplus = (campaign.live() + needed).saturating_sub(stock + freed);
        let may_have_ended = |win: &Win<'_>| {
            win.status.is_pending()
                && win.offset < self.restore.offset
                && known.binary_search_by_key(&win.rank, |row| row.rank).is_err()
        };
        let ended = campaign.wins_after(0).filter(may_have_ended).take_while(|win| {
            let is_lacking = surplus > 0;
            surplus = surplus.saturating_sub(campaign.quantity(win).into());
            is_lacking
        });
        commands.extend(ended.map(|win| cancel(win.user, win.rank)));

        commands.extend(new.iter().flat_map(recover));
        commands
    }

    /// Returns the commands that bring one coupon in the log to the state of its row in the ledger.
    fn recover_coupon(
        &self,
        campaign: &Campaign,
        row: &Coupon,
        days_in_ledger: u32,
    ) -> Vec<Command<'static>> {
        let rank = row.rank;
        let win = campaign.win_by_rank(rank);
        // An erasure may have replaced the user id in only the log or only the ledger.
        let user = win.map_or(&*row.user, |win| win.user);
        let mut commands = Vec::new();

        // The lost records may have undone the redemption that the backup has, and made another one.
        let used_at_in_backup =
            self.copy.campaign(&row.campaign).and_then(|copied| copied.redemption(rank)).map(|used| used.at);
        let has_other_use = used_at_in_backup != row.redeemed_at;
        if has_other_use
            && used_at_in_backup.is_some()
            && campaign.redemption(rank).map(|used| used.at) == used_at_in_backup
        {
            commands.push(Command::Unredeem { rank, key: self.key().into() });
        }

        let lacks_coupon = win.is_none_or(|win| !win.issued);
        if lacks_coupon || (has_other_use && row.redeemed_at.is_some()) {
            let is_imported = campaign.spec().codes == CodeSource::Imported;
            let code = if is_imported { row.code.as_deref() } else { None };
            commands.push(Command::Recover(Box::new(LostWin {
                user: user.into(),
                rank,
                // Event ids cannot be derived from the offsets of another restore.
                offset: if self.is_of_other_restore { 0 } else { row.offset },
                claimed_at: row.timestamp.0,
                confirmed: true,
                // The customer has this coupon, so it is recovered even if an operator has let its unit be
                // sold again.
                may_restock: true,
                code_number: code
                    .and_then(|code| self.flow.codes().numbers(campaign.id(), Some(&[code])).pop()),
                by: row.redeemed_by.clone(),
                redeemed_at: row.redeemed_at.map(|at| at.0),
                terms: row.terms.as_deref().cloned(),
                coupon_expiry: expiry_in_log(campaign, row, days_in_ledger),
                counts_from_opening: true,
            })));
        }

        if row.status == CouponStatus::Cancelled && win.is_none_or(|win| win.status.is_live() || !win.issued)
        {
            // `Release` follows at once, because the shop's table has cancelled the coupon already.
            commands.extend([cancel(user, rank), Command::Release { rank }]);
        }
        commands
    }

    /// A campaign that was lost as a whole is closed, because its rules are unknown.
    fn set_phase(&self, row: &dibs_ledger::Campaign, was_lost: bool) -> Option<Command<'static>> {
        let key = self.key().into();
        match row.state {
            _ if was_lost => Some(Command::Close { key }),
            CampaignState::Closed if self.ended_at < row.closes_at => Some(Command::Close { key }),
            // The campaign closed by the failed server's clock, but its closing time has not come by this
            // one.
            CampaignState::Closed if self.restore.at < row.closes_at => Some(Command::Pause { key }),
            // A pause by another restore is not repeated, because this restore holds the campaign back
            // itself.
            CampaignState::Paused if !self.is_of_other_restore => Some(Command::Pause { key }),
            CampaignState::Paused | CampaignState::Closed | CampaignState::Active => None,
        }
    }
}

/// The expiry of a row under the `valid_days` that the log has. The operator repeats a lost change of them,
/// which must not count twice.
fn expiry_in_log(campaign: &Campaign, row: &Coupon, days_in_ledger: u32) -> Option<i64> {
    const DAY_MS: i64 = 86_400_000;

    let days = campaign.spec().validity.days;
    if days == 0 || days_in_ledger == 0 {
        return None;
    }
    let lost_days = i64::from(days_in_ledger) - i64::from(days);
    Some((row.valid_until?.0 - lost_days * DAY_MS).max(0))
}

fn cancel(user: &str, rank: Rank) -> Command<'static> {
    Command::cancel(user.to_owned(), Some(rank), "")
}

/// Whether the lost records have changed the definition of a campaign.
fn was_changed(copied: &Campaign, row: &dibs_ledger::Campaign) -> bool {
    let spec = copied.spec();
    let was_published = spec.draft && row.state != CampaignState::Paused;
    (&spec.title, spec.opens_at, spec.closes_at) != (&row.title, row.opens_at, row.closes_at)
        || row.stock < copied.stock()
        || (spec.stock.is_none() && row.stock > copied.stock())
        || was_published
        || !has_same_terms(row, &campaign_row(copied, row.partition))
}
