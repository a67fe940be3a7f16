//! Compares the wins that clients saw with what the server shows afterwards.

use std::{
    collections::HashMap,
    thread,
    time::{Duration, Instant},
};

use anyhow::ensure;

use crate::{
    http::{Connection, Reply},
    load::{Campaign, Claim, LoadResult, Win, parse_win},
    server::Server,
};

/// Time limit without progress of the issuers.
const ISSUE_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of earlier wins, and of claims with unknown outcome, to check after each round.
const SAMPLE: usize = 500;

/// Connections that repeat claims. In a cluster, an answer takes some milliseconds, but thousands can wait
/// for it together.
const CONNECTIONS: usize = 32;

/// Collects all acknowledged wins on one data directory, and checks that the server keeps them.
#[derive(Default)]
pub(crate) struct Judge {
    wins: Vec<Win>,
    /// Users by campaign id and rank.
    users: HashMap<(String, u64), String>,
    campaigns: Vec<Campaign>,
    /// Acknowledged wins that the server does not show any more.
    pub(crate) lost: u64,
    /// Ranks with more than one user.
    pub(crate) twice: u64,
    /// Wins beyond the stock.
    pub(crate) over: u64,
}

impl Judge {
    pub(crate) fn win_count(&self) -> usize {
        self.wins.len()
    }

    /// Checks the server after a round. Repeats claims with unknown outcome, and checks the new wins and a
    /// sample of the earlier ones.
    pub(crate) fn check_round(
        &mut self,
        server: &Server,
        campaigns: &[Campaign],
        result: LoadResult,
        random: &mut fastrand::Rng,
    ) -> anyhow::Result<()> {
        let old = self.wins.len();
        self.campaigns.extend_from_slice(campaigns);
        result.wins.into_iter().for_each(|win| self.record(win));
        let mut connection = server.connect()?;
        for claim in result.unknown.iter().take(SAMPLE) {
            let reply = claim.send(&mut connection)?;
            ensure!(reply.status < 500, "a repeated claim fails with {} {}", reply.status, reply.body);
            if let Some(win) = parse_win(claim, &reply, Instant::now()) {
                self.record(win);
            }
        }
        let mut sample: Vec<usize> = (old..self.wins.len()).collect();
        sample.extend((0..SAMPLE.min(old)).map(|_| random.usize(..old)));
        self.check_wins(server, &sample)?;
        self.audit(server, campaigns, false)
    }

    /// Like [`Judge::check_round`], but also waits until the ledger contains all wins.
    pub(crate) fn check_all_issued(
        &mut self,
        server: &Server,
        campaigns: &[Campaign],
        result: LoadResult,
        random: &mut fastrand::Rng,
    ) -> anyhow::Result<()> {
        self.check_round(server, campaigns, result, random)?;
        self.audit(server, campaigns, true)
    }

    /// Checks every win, and waits until the ledger contains all of them.
    pub(crate) fn check_all(&mut self, server: &Server) -> anyhow::Result<()> {
        self.check_wins(server, &(0..self.wins.len()).collect::<Vec<_>>())?;
        self.audit(server, &self.campaigns.clone(), true)
    }

    fn record(&mut self, win: Win) {
        let rank = (win.claim.campaign.id.clone(), win.rank);
        let user = self.users.entry(rank).or_insert_with(|| win.claim.user.clone());
        if *user != win.claim.user {
            println!("TWICE: {user} also has rank {}: {win:?}", win.rank);
            self.twice += 1;
        }
        // An expired reservation passes on its coupon but not its rank, so ranks may exceed the stock.
        if win.claim.campaign.hold_seconds == 0 && win.rank > win.claim.campaign.stock {
            println!("OVER: {win:?}");
            self.over += 1;
        }
        if win.is_new {
            self.wins.push(win);
        }
    }

    /// Repeats the claims of acknowledged wins. The server must return the same rank, and know each payment
    /// and redemption.
    fn check_wins(&mut self, server: &Server, indices: &[usize]) -> anyhow::Result<()> {
        let wins = &self.wins;
        let lost = thread::scope(|scope| {
            let parts = indices.chunks(indices.len().div_ceil(CONNECTIONS).max(1));
            let checks: Vec<_> = parts
                .map(|part| scope.spawn(|| count_lost(server, part.iter().map(|&index| &wins[index]))))
                .collect();
            checks
                .into_iter()
                .map(|check| check.join().expect("a check does not panic"))
                .sum::<anyhow::Result<u64>>()
        })?;
        self.lost += lost;
        Ok(())
    }

    /// Checks win counts and runs the server's audit. With `all_issued`, waits for the ledger.
    fn audit(&mut self, server: &Server, campaigns: &[Campaign], all_issued: bool) -> anyhow::Result<()> {
        let mut connection = server.connect()?;
        for campaign in campaigns {
            let shown = connection.call("GET", &format!("/v1/campaigns/{}", campaign.id), "", None)?;
            let won = shown.body["won"].as_u64();
            if won.is_none_or(|won| won > campaign.stock) {
                println!("OVER: {} has {won:?} wins of {}", campaign.id, campaign.stock);
                self.over += 1;
            }
        }
        if all_issued {
            wait_for_issuers(&mut connection)?;
        }
        let audit = connection.audit()?;
        ensure!(audit.body["differences"] == 0, "the audit found differences: {}", audit.body);
        ensure!(
            !all_issued || audit.body["not_yet_issued"] == 0,
            "the issuers are finished, but coupons are missing in the ledger: {}",
            audit.body
        );
        Ok(())
    }

    /// Prints the totals.
    ///
    /// # Errors
    /// If a win was lost, duplicated or beyond the stock.
    pub(crate) fn report(&self, what: &str) -> anyhow::Result<()> {
        println!(
            "{what}, {} acknowledged wins ({} paid, {} redeemed), {} lost, {} twice, {} over",
            self.wins.len(),
            self.wins.iter().filter(|win| win.claim.campaign.hold_seconds > 0 && win.code.is_some()).count(),
            self.wins.iter().filter(|win| win.is_redeemed).count(),
            self.lost,
            self.twice,
            self.over
        );
        ensure!(self.lost + self.twice + self.over == 0, "the server was not exact");
        Ok(())
    }
}

/// Repeats the claims of some wins, and returns how many of them the server does not know.
fn count_lost<'w>(server: &Server, wins: impl Iterator<Item = &'w Win>) -> anyhow::Result<u64> {
    let mut connection = server.connect()?;
    let mut lost = 0;
    for win in wins {
        let reply = send_until_answered(&win.claim, &mut connection)?;
        let is_same = parse_win(&win.claim, &reply, Instant::now()).is_some_and(|now| {
            let has_code = win.code.is_none() || win.code == now.code;
            !now.is_new && now.rank == win.rank && has_code && (now.is_redeemed || !win.is_redeemed)
        });
        if !is_same {
            println!("LOST: {win:?} is now {} {}", reply.status, reply.body);
            lost += 1;
        }
    }
    Ok(lost)
}

/// Repeats a claim as users do while the server is busy. Only an answer tells whether a win is there.
fn send_until_answered(claim: &Claim, connection: &mut Connection) -> anyhow::Result<Reply> {
    let deadline = Instant::now() + ISSUE_TIMEOUT;
    loop {
        let reply = claim.send(connection)?;
        if !matches!(reply.status, 429 | 503) || Instant::now() > deadline {
            return Ok(reply);
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Waits until all coupons are in the ledger. Reads the metrics only: an audit would slow the issuers down.
pub(crate) fn wait_for_issuers(connection: &mut Connection) -> anyhow::Result<()> {
    let (mut least, mut deadline) = (u64::MAX, Instant::now() + ISSUE_TIMEOUT);
    loop {
        let metrics = connection.text("/metrics")?;
        let lags = metrics.lines().filter(|line| line.starts_with("dibs_issue_lag_records{"));
        let lag = lags
            .map(|line| line.rsplit(' ').next().unwrap_or_default().parse::<u64>())
            .sum::<Result<u64, _>>()?;
        if lag == 0 {
            return Ok(());
        }
        if lag < least {
            (least, deadline) = (lag, Instant::now() + ISSUE_TIMEOUT);
        }
        ensure!(
            Instant::now() < deadline,
            "{lag} records are not issued, without progress for {ISSUE_TIMEOUT:?}"
        );
        thread::sleep(Duration::from_millis(20));
    }
}
