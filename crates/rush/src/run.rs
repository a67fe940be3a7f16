//! Runs a load test from start to end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime};

use futures_util::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::api::{Api, ApiError, CampaignJson};
use crate::gather::Evidence;
use crate::judge::{ProblemKind, judge};
use crate::load::{self, Tallies};
use crate::order::presses;
use crate::outcome::Outcome;
use crate::pace::Schedule;
use crate::plan::{PlanError, RushPlan};
use crate::progress::{Phase, Progress, Snapshot};
use crate::report::{Latency, Report};
use crate::state::Rush;
use crate::tally::{Tally, histogram, lock};

/// Interval at which the campaign is read. It limits the accuracy of `sold_out_after_ms` and
/// `ledger_after_ms`.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Number of polls between two updates of the display.
const POLLS_PER_UPDATE: u32 = 10;
/// Time limit for reading the campaign once.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a load test could not run. Problems of the server are not errors. They are part of the [`Report`].
#[derive(Debug, thiserror::Error)]
pub enum RushError {
    /// The arguments are invalid.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// The server cannot be reached.
    #[error("no server at {url}: {why}")]
    NoServer {
        /// Server address.
        url: String,
        /// Reason.
        why: String,
    },
    /// The campaign cannot be created or read.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The server returned an invalid opening time.
    #[error("the campaign cannot be read: {0}")]
    Opening(String),
}

/// Runs the load test and checks the result.
///
/// The load uses half of the machine's cores, in its own threads. Call this function within a tokio runtime
/// with I/O and time enabled. Dropping the future stops the load.
///
/// # Errors
/// If the server cannot be reached, or the campaign cannot be created or read.
pub fn run(plan: RushPlan, progress: &dyn Progress) -> BoxFuture<'_, Result<Report, RushError>> {
    Box::pin(async move {
        let plan = Arc::new(plan);
        let (before, opens_in) = prepare(&plan).await?;
        let key_count = if plan.keys && before.per_user_limit > 1 { plan.press } else { 0 };
        let rush = Arc::new(create_rush(&plan, key_count, opens_in));

        let (tallies, threads) = load::start(&rush);
        let guard = StopOnDrop(rush.clone());
        let mut monitor = Monitor::new(&rush, &tallies, before, progress);
        monitor.watch_load(threads).await;
        drop(guard);
        monitor.wait_for_ledger().await;
        monitor.show(Phase::Checking);

        let tally = tallies.iter().map(|tally| std::mem::replace(&mut *lock(tally), Tally::new()));
        let tally = tally.reduce(|mut all, next| {
            all.merge(next);
            all
        });
        let tally = tally.expect("there is at least one thread");
        let mut report = load_report(&rush, &monitor, &tally);
        if plan.keys && key_count == 0 {
            report.notes.push("--keys has no effect: the campaign allows one coupon per user".to_owned());
        }
        if plan.pages {
            report.fill_pages(&tally.pages);
        }
        if plan.check {
            check(&plan, &rush, &monitor, tally, &mut report).await;
        }
        progress.done();
        Ok(report)
    })
}

/// Connects to the server, creates the campaign if requested, and reads it.
async fn prepare(plan: &RushPlan) -> Result<(CampaignJson, Duration), RushError> {
    let mut api = Api::new(&plan.target, plan.patience);
    if let Err(error) = api.connect().await {
        return Err(RushError::NoServer { url: plan.target.to_string(), why: error.to_string() });
    }
    if let Some(create) = plan.create {
        api.create(&plan.campaign, create.stock, SystemTime::now() + create.opens_in).await?;
    }
    let campaign = api.campaign(&plan.campaign).await?;
    let opens_in = campaign.opens_in().map_err(RushError::Opening)?;
    Ok((campaign, opens_in))
}

fn create_rush(plan: &RushPlan, key_count: u16, opens_in: Duration) -> Rush {
    // Taken first, because creating the presses takes time.
    let now = Instant::now();
    // If the campaign is already open, no press is early.
    let early_share = if opens_in.is_zero() { 0.0 } else { plan.early };
    let (presses, early) = presses(plan.users, plan.press, early_share, plan.seed);
    let start = Instant::now();
    let opening = (now + opens_in).max(start);
    let schedule = Schedule { start, opening, early, pace: plan.pace };
    Rush::new(plan.clone(), schedule, presses, key_count)
}

/// Stops the load threads when the future that waits for them is dropped.
struct StopOnDrop(Arc<Rush>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Reads the campaign regularly, to update the display and to measure when it sells out.
struct Monitor<'a> {
    rush: &'a Rush,
    tallies: &'a Tallies,
    progress: &'a dyn Progress,
    api: Api,
    before: CampaignJson,
    current: CampaignJson,
    sold_out_after: Option<Duration>,
    ledger_after: Option<Duration>,
    /// Number of verdicts at the last update of the display, and its time.
    last_update: (u64, Instant),
}

impl<'a> Monitor<'a> {
    fn new(
        rush: &'a Rush,
        tallies: &'a Tallies,
        before: CampaignJson,
        progress: &'a dyn Progress,
    ) -> Monitor<'a> {
        let api = Api::new(&rush.plan.target, POLL_TIMEOUT);
        Monitor {
            rush,
            tallies,
            progress,
            api,
            current: before.clone(),
            before,
            sold_out_after: None,
            ledger_after: None,
            last_update: (0, rush.schedule.start),
        }
    }

    /// Monitors the campaign until all load threads have ended.
    async fn watch_load(&mut self, mut threads: JoinSet<()>) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for poll in 0u32.. {
            tokio::select! {
                ended = threads.join_next() => match ended {
                    None => return,
                    Some(Err(error)) => std::panic::resume_unwind(error.into_panic()),
                    Some(Ok(())) => continue,
                },
                _ = ticks.tick() => {}
            }
            let is_open = Instant::now() >= self.rush.schedule.opening;
            // After the last coupon is in the ledger, the campaign does not change any more.
            if is_open && self.ledger_after.is_none() {
                self.read_campaign(false).await;
            }
            if poll.is_multiple_of(POLLS_PER_UPDATE) {
                self.show(if is_open { Phase::Rushing } else { Phase::Waiting });
            }
        }
    }

    /// Waits until the ledger contains every coupon. Gives up if it makes no progress for as long as
    /// `patience`.
    async fn wait_for_ledger(&mut self) {
        let (mut issued, mut last_progress) = (u64::MAX, Instant::now());
        for poll in 0u32.. {
            let is_current = self.read_campaign(true).await;
            if is_current && self.current.issued >= self.current.issuable() {
                return;
            }
            if self.current.issued != issued {
                (issued, last_progress) = (self.current.issued, Instant::now());
            }
            if last_progress.elapsed() > self.rush.plan.patience {
                return;
            }
            if poll.is_multiple_of(POLLS_PER_UPDATE) {
                self.show(Phase::Settling);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Reads the campaign. Returns false after an error, because the next poll follows soon. `all_sent`: all
    /// claims have a result.
    async fn read_campaign(&mut self, all_sent: bool) -> bool {
        let Ok(Ok(campaign)) = timeout(POLL_TIMEOUT, self.api.campaign(&self.rush.plan.campaign)).await
        else {
            return false;
        };
        let after = self.rush.schedule.opening.elapsed();
        if campaign.remaining == 0 && self.sold_out_after.is_none() {
            self.sold_out_after = Some(after);
        }
        let no_more_wins = campaign.remaining == 0 || all_sent;
        if no_more_wins && campaign.issued >= campaign.issuable() && self.ledger_after.is_none() {
            self.ledger_after = Some(after);
        }
        self.current = campaign;
        true
    }

    fn show(&mut self, phase: Phase) {
        let mut verdicts = histogram();
        let mut pressed = 0;
        for tally in self.tallies {
            let tally = lock(tally);
            pressed += tally.pressed;
            verdicts += &tally.verdicts;
        }
        let now = Instant::now();
        let latency = Latency::of(&verdicts);
        let (last_count, last_time) = std::mem::replace(&mut self.last_update, (latency.count, now));
        let seconds = now.duration_since(last_time).as_secs_f64().max(0.001);
        let schedule = &self.rush.schedule;
        self.progress.show(&Snapshot {
            phase,
            elapsed: now.duration_since(schedule.start),
            opens_in: schedule.opening.saturating_duration_since(now),
            pressed,
            presses: self.rush.presses.len() as u64,
            rate: latency.count.saturating_sub(last_count) as f64 / seconds,
            stock: self.current.stock,
            remaining: self.current.remaining,
            issued: self.current.issued,
            p50_us: latency.p50_us,
            p99_us: latency.p99_us,
        });
    }
}

/// Creates the report with the results of the load. [`check`] adds the rest.
fn load_report(rush: &Rush, monitor: &Monitor<'_>, tally: &Tally) -> Report {
    let ms = |time: Option<Duration>| time.map(|time| time.as_millis() as u64);
    let opening = rush.schedule.opening;
    let mut report = Report {
        campaign: rush.plan.campaign.to_string(),
        seed: rush.plan.seed,
        users: u64::from(rush.plan.users),
        presses: rush.presses.len() as u64,
        early: rush.schedule.early as u64,
        connections: rush.plan.connections as u64,
        stock: monitor.current.stock,
        won: monitor.current.won,
        issued: monitor.current.issued,
        remaining: monitor.current.remaining,
        sold_out_after_ms: ms(monitor.sold_out_after),
        ledger_after_ms: ms(monitor.ledger_after),
        ..Report::default()
    };
    if let Some(why) = &tally.last_error {
        let lost = tally.count(Outcome::Lost);
        report.notes.push(format!("{lost} requests had no response, the last because: {why}"));
    }
    if tally.statuses.contains_key(&401) {
        report.notes.push(
            "the server does not know the users (status 401): name them as your gateway does, with --user-header, \
             --jwt-hmac-secret-file or --jwt-signing-key"
                .to_owned(),
        );
    }
    report.fill_load(
        tally,
        tally.last_verdict.map_or(Duration::ZERO, |last| last.saturating_duration_since(opening)),
    );
    report
}

/// Looks up all acknowledged wins and adds the problems to the report.
async fn check(plan: &Arc<RushPlan>, rush: &Rush, monitor: &Monitor<'_>, tally: Tally, report: &mut Report) {
    let mut evidence = Evidence {
        before: monitor.before.clone(),
        after: monitor.current.clone(),
        wins: tally.wins,
        answers: rush.answers.iter().map(|answers| answers.load(Relaxed)).collect(),
        has_keys: rush.key_count > 0,
        presses_per_user: plan.press,
        user_prefix: plan.user_prefix.clone(),
        claims: BTreeMap::new(),
        coupons: BTreeMap::new(),
        lookup_errors: Vec::new(),
    };
    evidence.gather(plan).await;
    let mut found = judge(&evidence);
    found.add(ProblemKind::Unexpected, tally.unexpected_count, || tally.unexpected.join("; "));
    let has_no_verdicts = tally.pressed > 0 && tally.verdicts.is_empty();
    found.add(ProblemKind::Unverified, u64::from(has_no_verdicts), || {
        format!("not one verdict for {} presses", tally.pressed)
    });
    if tally.given_up > 0 {
        let note = format!("{} presses had no verdict; their outcome was looked up", tally.given_up);
        found.notes.push(note);
    }
    report.fill_findings(found);
}
