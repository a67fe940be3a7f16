//! Runs a load test from start to end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant, SystemTime};

use futures_util::future::BoxFuture;

use crate::admissions::{self, PaceReport};
use crate::api::{Api, ApiError, CampaignJson};
use crate::config::{ConfigError, RushConfig};
use crate::draw::{draw, fetch_winners};
use crate::gather::{Evidence, Stocktaking};
use crate::judge::{Findings, ProblemKind, judge};
use crate::load;
use crate::monitor::Monitor;
use crate::order::presses;
use crate::outcome::Outcome;
use crate::pace::Schedule;
use crate::progress::{Phase, Progress};
use crate::recount::recount;
use crate::report::Report;
use crate::selections::Selections;
use crate::state::Rush;
use crate::tally::{Tally, lock};
use crate::terms::Terms;

/// Why a load test could not run. Problems of the server are not errors. They are part of the [`Report`].
#[derive(Debug, thiserror::Error)]
pub enum RushError {
    /// The arguments are invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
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
    /// The arguments do not fit the campaign.
    #[error("{0}")]
    Unfit(String),
    /// The server returned an invalid time or limit.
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
pub fn run(config: RushConfig, progress: &dyn Progress) -> BoxFuture<'_, Result<Report, RushError>> {
    Box::pin(async move {
        let config = Arc::new(config);
        let before = prepare(&config).await?;
        let selections = selections_for(&config, &before)?;
        let mut stocktaking = Stocktaking::default();
        if selections.is_some() && config.check {
            let coupons = Api::new(&config.target, config.patience).coupons(&config.campaign).await?;
            stocktaking.last_rank_before = coupons.last().map_or(0, |coupon| coupon.rank);
        }
        let rush = Arc::new(create_rush(&config, &before, selections)?);

        let (tallies, threads) = load::start(&rush);
        let guard = StopOnDrop(rush.clone());
        let mut monitor = Monitor::new(&rush, &tallies, before, progress);
        monitor.watch_load(threads).await;
        drop(guard);

        let is_drawn = match &monitor.before.draw {
            Some(due) if config.draws => draw(&rush, due).await?,
            _ => false,
        };
        let queue_note = monitor.watch_queue().await?;
        let drawn = if is_drawn { Some(fetch_winners(&rush).await?) } else { None };
        if rush.selections.is_some() || monitor.current.admitted.is_some() {
            stocktaking.last_rank_after_load = monitor.count_coupons().await;
        }
        monitor.wait_for_ledger().await;
        monitor.show(Phase::Checking);

        let tally = tallies.iter().map(|tally| std::mem::replace(&mut *lock(tally), Tally::new()));
        let tally = tally.reduce(|mut all, next| {
            all.merge(next);
            all
        });
        let tally = tally.expect("there is at least one thread");
        let mut report = load_report(&rush, &monitor, &tally);
        report.notes.extend(queue_note);
        if config.keys && rush.key_count == 0 {
            report.notes.push("--keys has no effect: the campaign allows one coupon per user".to_owned());
        }
        if rush.round_count() < config.rounds {
            report.notes.push(format!("the campaign had only {} rounds left", rush.round_count()));
        }
        if config.pages || config.is_crowd() {
            report.fill_pages(&tally.pages);
        }
        if config.is_crowd() {
            // With limits or a draw, a later attempt can rightly win.
            report.fill_crowd(&tally.line, rush.selections.is_none() && monitor.before.draw.is_none());
        }
        fill_winners(&rush, &monitor.before, &tally, drawn, &mut report);
        if config.check {
            check(&config, &rush, &monitor, tally, stocktaking, &mut report).await;
        }
        progress.done();
        Ok(report)
    })
}

/// Connects to the server, creates the campaign if requested, and reads it.
async fn prepare(config: &RushConfig) -> Result<CampaignJson, RushError> {
    for target in config.customers.iter().chain([&config.target]) {
        if let Err(error) = Api::new(target, config.patience).connect().await {
            return Err(RushError::NoServer { url: target.to_string(), why: error.to_string() });
        }
    }
    let explain = |error| match error {
        ApiError::Refused { body, .. } if body.contains("no_such_route") => RushError::Unfit(format!(
            "{} has no campaigns. If it is the address for customers, give it as --public-url, and that of --listen as --url",
            config.target
        )),
        error => error.into(),
    };
    let mut api = Api::new(&config.target, config.patience);
    if let Some(create) = &config.create {
        api.create(&config.campaign, &create.body(&config.campaign)).await.map_err(explain)?;
    }
    api.campaign(&config.campaign).await.map_err(explain)
}

/// Returns `None` for a plain campaign.
fn selections_for(config: &RushConfig, campaign: &CampaignJson) -> Result<Option<Selections>, RushError> {
    let terms = Terms::new(&campaign.terms, &campaign.opens_at, campaign.per_user_limit)
        .map_err(RushError::Opening)?;

    if config.rounds > 1 && terms.as_ref().is_none_or(|terms| terms.rounds.is_none()) {
        return Err(RushError::Unfit("--rounds: the campaign has no rounds".to_owned()));
    }
    if terms.is_none() && !config.selections.is_empty() {
        let why =
            "--choice, --quantity, --fact and --share: the campaign has no choices, quantities or facts";
        return Err(RushError::Unfit(why.to_owned()));
    }
    let scripts = config.scripts.filter(|scripts| scripts.has_one_identity);
    if scripts.is_some() && !terms.as_ref().is_some_and(|terms| terms.facts.values().any(Vec::is_empty)) {
        let why = "--one-per-identity: no limit of the campaign counts persons by a fact";
        return Err(RushError::Unfit(why.to_owned()));
    }

    // Without keys, the attempts of a user in one round are retries.
    let repeats = if config.keys { 1 } else { config.press };
    let selections = terms
        .map(|terms| Selections::new(terms, &config.selections, config.seed, &config.user_prefix, repeats));
    let mut selections = selections.transpose().map_err(RushError::Unfit)?;
    if let Some(selections) = &mut selections {
        selections.scripts = scripts;
    }
    Ok(selections)
}

fn create_rush(
    config: &RushConfig,
    campaign: &CampaignJson,
    selections: Option<Selections>,
) -> Result<Rush, RushError> {
    let opens_in = campaign.opens_in().map_err(RushError::Opening)?;
    let has_keys = config.keys && (selections.is_some() || campaign.per_user_limit > 1);
    let key_count = if has_keys { config.press * config.rounds } else { 0 };

    // Taken first, because creating the attempts takes time.
    let now = Instant::now();
    let wall_clock = SystemTime::now();
    // When the users come back for the later rounds.
    let rounds = selections.as_ref().and_then(|selections| selections.terms.rounds.as_ref());
    let start_of = |later: u32| rounds?.start(campaign.round.as_ref()?.number.checked_add(later)?);
    let starts = (1..u32::from(config.rounds)).map_while(start_of);
    let returns = starts.map(|start| now + start.duration_since(wall_clock).unwrap_or_default()).collect();

    // If the campaign is already open, no attempt is early.
    let early_share = if opens_in.is_zero() { 0.0 } else { config.early };
    let (mut presses, early) = presses(config.users, config.press, early_share, config.seed);
    if let Some(scripts) = config.scripts {
        // Bots press first.
        presses.sort_by_key(|press| scripts.owner(press.user).is_none());
    }

    let start = Instant::now();
    let opening = (now + opens_in).max(start);
    let schedule = Schedule { start, opening, early, pace: config.pace };
    Ok(Rush::new(config.clone(), schedule, presses, key_count, selections, returns))
}

/// Stops the load threads when the future that waits for them is dropped.
struct StopOnDrop(Arc<Rush>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Creates the report with the results of the load. [`check`] adds the rest.
fn load_report(rush: &Rush, monitor: &Monitor<'_>, tally: &Tally) -> Report {
    let ms = |time: Option<Duration>| time.map(|time| time.as_millis() as u64);
    let opening = rush.opening();
    let mut report = Report {
        campaign: rush.config.campaign.to_string(),
        seed: rush.config.seed,
        users: u64::from(rush.config.users),
        presses: rush.press_count(),
        early: rush.schedule.early as u64,
        connections: rush.config.connections as u64,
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
            "the server does not know the users (status 401): identify them as your shop does, with --admin-key, --user-header, \
             --jwt-hmac-secret-file or --jwt-signing-key"
                .to_owned(),
        );
    }

    let end = tally.last_verdict.unwrap_or(opening);
    report.fill_load(tally, end.saturating_duration_since(opening), rush.pauses(end));
    report
}

/// Adds the winners of a draw, and the share of the bots. `drawn` has the user of each coupon after a draw of
/// this run.
fn fill_winners(
    rush: &Rush,
    campaign: &CampaignJson,
    tally: &Tally,
    drawn: Option<Vec<u32>>,
    report: &mut Report,
) {
    if let Some((crowd, drawn)) = report.crowd.as_mut().zip(drawn.as_ref()) {
        crowd.winners = drawn.len() as u64;
    }
    let Some(scripts) = rush.config.scripts else { return };
    let winners = match drawn {
        _ if campaign.draw.is_none() => tally.wins.iter().map(|win| win.user).collect(),
        // The list of coupons lacks reservations.
        Some(drawn) if campaign.hold_seconds == 0 => drawn,
        _ => {
            let note = "the share of the bots is unknown. With a draw, it needs a campaign that this run creates, without \
                        hold_seconds, and with its seed due within --patience";
            return report.notes.push(note.to_owned());
        }
    };
    report.scripts = Some(scripts.report(&winners));
}

/// Looks up all acknowledged wins, judges wins, limits and pace, and adds the problems to the report.
async fn check(
    config: &Arc<RushConfig>,
    rush: &Rush,
    monitor: &Monitor<'_>,
    tally: Tally,
    stocktaking: Stocktaking,
    report: &mut Report,
) {
    let mut evidence = Evidence {
        is_simple_campaign: rush.selections.is_none(),
        listed: monitor.listed.unwrap_or(0),
        before: monitor.before.clone(),
        after: monitor.current.clone(),
        wins: tally.wins,
        answers: rush.answers.iter().map(|answers| answers.load(Relaxed)).collect(),
        has_idempotency_keys: rush.key_count > 0,
        presses_per_user: config.press,
        user_prefix: config.user_prefix.clone(),
        claims: BTreeMap::new(),
        coupons: BTreeMap::new(),
        lookup_errors: Vec::new(),
    };
    evidence.gather(config).await;

    let mut found = judge(&evidence);
    match &monitor.list_error {
        Some(error) => found.add(ProblemKind::Unverified, 1, || error.to_string()),
        None => {
            check_limits(rush, &evidence, Stocktaking { refusals: tally.refusals, ..stocktaking }, &mut found)
                .await
        }
    }
    report.pace = check_pace(monitor, &mut found);
    found.add(ProblemKind::Unexpected, tally.unexpected_count, || tally.unexpected.join("; "));
    let has_no_verdicts = (tally.pressed > 0 || config.is_crowd()) && tally.verdicts.is_empty();
    found.add_if(has_no_verdicts, ProblemKind::Unverified, || {
        format!("not one verdict for {} attempts", tally.pressed)
    });

    if tally.given_up > 0 {
        let note = format!("{} attempts had no verdict; their outcome was looked up", tally.given_up);
        found.notes.push(note);
    }
    report.fill_findings(found);
}

fn check_pace(monitor: &Monitor<'_>, found: &mut Findings) -> Option<PaceReport> {
    let report = admissions::judge(&monitor.samples)?;
    // A win that expires in the queue moves `admitted` too.
    if monitor.before.valid_for_round || monitor.before.hold_for_round {
        found.notes.push("queued wins expire with their round: the pace was not checked".to_owned());
        return None;
    }
    if let Some(problem) = &report.problem {
        found.add(ProblemKind::Pace, 1, || problem.clone());
    }
    Some(report)
}

/// Counts the limits again, unless the campaign is plain.
async fn check_limits(rush: &Rush, evidence: &Evidence, mut stocktaking: Stocktaking, found: &mut Findings) {
    let Some(selections) = &rush.selections else { return };
    if let Err(error) = stocktaking.finish(&rush.config).await {
        return found.add(ProblemKind::Unverified, 1, || error.to_string());
    }
    let hold = Duration::from_secs(evidence.after.hold_seconds.into());
    stocktaking.reservations_last = if hold.is_zero() {
        !evidence.after.valid_for_round
    } else {
        !evidence.after.hold_for_round && rush.schedule.start.elapsed() < hold
    };
    stocktaking.presses_per_user = rush.config.press * rush.round_count();
    recount(evidence, &stocktaking, selections, found);
}
