//! Checks of the invariants. They replay the log from its bytes and never trust the memory of the tested
//! process.

use std::{
    collections::{BTreeMap, HashSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use dibs_audit::{
    audit,
    limits::{Beyond, Recount},
};
use dibs_coupon::{Codes, receipt};
use dibs_decide::{Campaign, Record, State, Status, Win};
use dibs_flow::{CLAIMS_TOPIC, Flow};
use dibs_ledger::Ledger;
use dibs_log::{
    PartitionLog, Store,
    batch::{self, Batches},
};
use dibs_model::{
    CodeSource, Command, CommandKind, Offset, Rank, Timestamp, UnusedCoupons, Verdict,
    limits::MAX_CLOCK_SKEW_MS,
};

use crate::{ledger::FaultyLedger, mutation::Mutation, pace::Admissions};

/// A verdict from the log, as a client received it.
pub(crate) struct ClientAnswer {
    pub(crate) partition: u32,
    pub(crate) offset: Offset,
    pub(crate) verdict: Verdict,
    pub(crate) campaign: Arc<str>,
    /// User id and idempotency key, for a claim.
    pub(crate) claim: Option<(String, String)>,
    /// Coupon code, if the claim won and its coupon is issued at once.
    pub(crate) code: Option<String>,
    pub(crate) receipt: Option<String>,
}

/// A refusal by the gate, as a client received it.
pub(crate) struct GateRefusal {
    pub(crate) partition: u32,
    /// Next offset of the decider at the time of the refusal.
    pub(crate) at: Offset,
    /// Time on the node's clock at the refusal.
    pub(crate) clock: Timestamp,
    pub(crate) verdict: Verdict,
    pub(crate) campaign: Arc<str>,
    pub(crate) claim: Command<'static>,
}

/// Record header with the name of the API key.
const ACTOR_HEADER: &str = "dibs-key";

/// Answers that clients received, and results of earlier checks.
#[derive(Default)]
pub(crate) struct History {
    pub(crate) answered: Vec<ClientAnswer>,
    pub(crate) refused: Vec<GateRefusal>,
    /// Number of answers and refusals that an earlier check has covered.
    checked: (usize, usize),
    /// Hash and verdict of every record, by partition. Committed records must never change.
    records: BTreeMap<u32, Vec<(u64, Verdict)>>,
    /// Commands that caused events, by partition and offset.
    pub(crate) with_events: BTreeMap<(u32, Offset), CommandKind>,
    /// Oldest rules version that must keep the promises of rules 2.
    first_checked_rules: u32,
}

impl History {
    pub(crate) fn new(mutation: Mutation) -> History {
        let first_checked_rules = if mutation == Mutation::OldRules { 1 } else { 2 };
        History { first_checked_rules, ..History::default() }
    }
}

macro_rules! ensure {
    ($holds:expr, $($what:tt)*) => { if !$holds { return Err(format!($($what)*)); } };
}

/// Checks all invariants for the committed log and returns the number of coupon rows. All `nodes` must have
/// decided it. With `at_end`, the ledger must have all coupons.
pub(crate) async fn check(
    history: &mut History,
    nodes: &[&Flow],
    ledger: &FaultyLedger,
    at_end: bool,
) -> Result<u64, String> {
    let flow = nodes[0];
    let store = flow.store();
    for (index, partition) in flow.partitions().iter().enumerate() {
        let log = partition.log();
        let state = replay(history, partition.number, log)?;
        for node in nodes {
            let decided = node.partitions()[index].state();
            ensure!(
                decided.next_offset() == state.next_offset() && decided.snapshot() == state.snapshot(),
                "the decider of partition {} is not what the log says",
                partition.number
            );
        }
        check_winners(&state)?;
        check_answers(history, partition.number, &state, flow)?;
    }
    history.checked = (history.answered.len(), history.refused.len());
    check_ledger(store, ledger, flow.codes(), at_end).await
}

/// Replays a partition. Compares its records with earlier replays, and its decisions with the refusals of the
/// gate.
fn replay(history: &mut History, number: u32, log: &PartitionLog) -> Result<State, String> {
    let mut state = State::new(number.into());
    let known = history.records.remove(&number).unwrap_or_default();
    let mut records = Vec::with_capacity(known.len());
    let new = &history.refused[history.checked.1..];
    let mut refusals: Vec<&GateRefusal> = new.iter().filter(|r| r.partition == number).collect();
    refusals.sort_by_key(|r| r.at);
    let mut refusals = refusals.into_iter().peekable();
    let (mut buffer, mut events) = (Vec::new(), Vec::new());
    let mut effective = HashSet::new();
    let mut admissions = Admissions::default();
    loop {
        while let Some(refused) = refusals.next_if(|r| r.at == state.next_offset()) {
            check_refusal(&state, refused)?;
        }
        let next = state.next_offset();
        if next >= log.high_watermark() {
            break;
        }
        // Checks each record separately, because a refusal can fall between any two of them.
        buffer.clear();
        log.read(next, 1 << 16, &mut buffer).map_err(|e| e.to_string())?;
        for batch in Batches::new(&buffer) {
            for record in batch.map_err(|e| e.to_string())?.records().map_err(|e| e.to_string())? {
                let record = record.map_err(|e| e.to_string())?;
                if record.offset < state.next_offset() {
                    continue;
                }
                while let Some(refused) = refusals.next_if(|r| r.at == record.offset) {
                    check_refusal(&state, refused)?;
                }
                let before = waitlist_length(&state, record.key);
                let verdict = state.apply_record(to_decide_record(&record), &mut events);
                let changed = !events.is_empty() || waitlist_length(&state, record.key) != before;
                if let Some(Ok(command)) = record.value.filter(|_| !events.is_empty()).map(Command::decode) {
                    history.with_events.insert((number, record.offset), command.kind());
                    // A recovered win has had its turn in the lost log.
                    if command.kind() != CommandKind::Recover {
                        admissions.check(&state, &events)?;
                    }
                }
                events.clear();
                check_rules_2(
                    history.first_checked_rules,
                    &state,
                    &record,
                    verdict,
                    changed,
                    &mut effective,
                )?;
                let mut hasher = DefaultHasher::new();
                (record.offset, record.timestamp, record.key, record.value).hash(&mut hasher);
                records.push((hasher.finish(), verdict));
            }
        }
    }
    if let Some(refused) = refusals.next() {
        return Err(format!("the gate refused at offset {}, the log has lost it", refused.at));
    }
    ensure!(records.len() >= known.len(), "the log had {} records and has {}", known.len(), records.len());
    if let Some(offset) = (0..known.len()).find(|&i| records[i] != known[i]) {
        return Err(format!("the record at offset {offset} has changed"));
    }
    history.records.insert(number, records);
    Ok(state)
}

/// Converts a log record to the input of `decide`.
fn to_decide_record<'a>(record: &batch::Record<'a>) -> Record<'a> {
    let named = record.headers.iter().find(|h| h.name == ACTOR_HEADER).and_then(|h| h.value);
    let actor = named.map_or("", |name| std::str::from_utf8(name).expect("the world writes UTF-8"));
    let (offset, timestamp) = (record.offset, Timestamp(record.timestamp));
    let expected = record.headers.iter().find(|h| h.name == dibs_flow::REVISION_HEADER).and_then(|h| h.value);
    let revision =
        expected.map(|digits| String::from_utf8_lossy(digits).parse().expect("the world writes a number"));
    Record { offset, timestamp, key: record.key, value: record.value, actor, revision }
}

/// Length of the waitlist. It can change without an event.
fn waitlist_length(state: &State, campaign: Option<&[u8]>) -> Option<u64> {
    state.campaign(std::str::from_utf8(campaign?).ok()?).map(Campaign::waiting)
}

/// Checks the promises of rules 2 without using the rules themselves. `effective` contains the commands with
/// an idempotency key that have changed something.
fn check_rules_2(
    from: u32,
    state: &State,
    record: &batch::Record<'_>,
    verdict: Verdict,
    changed: bool,
    effective: &mut HashSet<(Vec<u8>, Vec<u8>)>,
) -> Result<(), String> {
    let (key, value) = (record.key.unwrap_or_default(), record.value.unwrap_or_default());
    let Some(campaign) = std::str::from_utf8(key).ok().and_then(|id| state.campaign(id)) else {
        // A campaign with the id of a deleted draft knows none of its keys.
        effective.retain(|(id, _)| id != key);
        return Ok(());
    };
    let text = String::from_utf8_lossy(value);
    let create = text.starts_with(r#"{"type":"create""#);
    ensure!(!create || verdict == Verdict::Created, "the same campaign, created again: {verdict:?}");
    if campaign.spec().rules < from {
        return Ok(());
    }
    if changed && text.starts_with(r#"{"type":"draw""#) {
        // A claim that loses the draw is refused. Like every refused claim, it can be tried again.
        let has_lost = |claim: &[u8]| matches!(Command::decode(claim), Ok(Command::Claim { user, .. }) if campaign.latest_claim(&user).is_none());
        effective.retain(|(id, command)| id != key || !has_lost(command));
    }
    // A claim also does what time has made due, and can wait again in the next round. `check_answers` checks
    // its wins.
    let catches_up = campaign.spec().allotment.rounds().is_some()
        || campaign.spec().unused_coupons != UnusedCoupons::Keep
        || campaign.spec().allotment.has_times();
    if changed && text.contains(r#","key":""#) && !(catches_up && text.starts_with(r#"{"type":"claim""#)) {
        let first = effective.insert((key.into(), value.into()));
        ensure!(first, "the retry at offset {} changed something: {text}", record.offset);
    }
    let last_win = campaign.win_by_rank(campaign.ranks()).filter(|_| campaign.spec().rules >= 5);
    let is_unusable = last_win.is_some_and(|win| campaign.won_at(&win) >= campaign.spec().validity.until);
    ensure!(!is_unusable, "offset {}: a win of a coupon that has ended", record.offset);
    if let Verdict::Won { rank } = verdict
        && let Some(terms) = campaign.win_by_rank(rank).and_then(|win| campaign.terms(&win))
    {
        let is_open = |(name, value)| {
            let times = campaign.spec().allotment.times_of_value(name, value);
            times.is_some_and(|times| (times.opens_at..times.claims_end()).contains(&state.now()))
        };
        ensure!(
            terms.choice.iter().all(is_open),
            "offset {}: a win outside the times of its choice",
            record.offset
        );
    }
    let stopped = campaign.is_closed() || campaign.is_paused();
    let is_claim = text.starts_with(r#"{"type":"claim""#);
    ensure!(
        !is_claim || !stopped || verdict != Verdict::NotOpen,
        "offset {}: not open yet, and never will be",
        record.offset
    );
    if let CodeSource::Pattern(pattern) = &campaign.spec().codes {
        let stock = campaign.stock();
        ensure!(pattern.check_stock(stock).is_ok(), "{pattern} has no codes for a stock of {stock}");
    }
    Ok(())
}

/// The gate must give the same verdict as the log would at that offset, within the allowed clock difference.
fn check_refusal(state: &State, refused: &GateRefusal) -> Result<(), String> {
    let log_verdict = |skew: i64| {
        let mut copy = State::restore(&state.snapshot(), 0).expect("a snapshot can be read");
        let claim = refused.claim.to_json();
        let (offset, timestamp) = (copy.next_offset(), Timestamp(refused.clock.0 + skew));
        let (key, value) = (Some(refused.campaign.as_bytes()), Some(&*claim));
        copy.apply_record(
            Record { offset, timestamp, key, value, actor: "", revision: None },
            &mut Vec::new(),
        )
    };
    let right = [0, -MAX_CLOCK_SKEW_MS, MAX_CLOCK_SKEW_MS]
        .into_iter()
        .any(|skew| log_verdict(skew) == refused.verdict);
    // Up to rules 4, only the gate keeps users from coupons that have expired.
    let latest = state.now().max(Timestamp(refused.clock.0 + MAX_CLOCK_SKEW_MS));
    let is_unusable =
        |campaign: &Campaign| campaign.spec().rules < 5 && latest >= campaign.spec().validity.until;
    let protects =
        refused.verdict == Verdict::Closed && state.campaign(&refused.campaign).is_some_and(is_unusable);
    ensure!(
        right || protects,
        "the gate told {:?} {:?} in {} at offset {}, the log says {:?}",
        refused.claim,
        refused.verdict,
        refused.campaign,
        refused.at,
        log_verdict(0)
    );
    Ok(())
}

/// From rules 3 on, some users may win again.
fn counts_towards_limit(campaign: &Campaign, win: &Win<'_>) -> bool {
    match win.status {
        // Staff can grant a coupon to a user whose earlier win has ended.
        _ if campaign.wins_of(win.user).any(|own| campaign.granted(own.rank).is_some()) => {
            win.status.is_live()
        }
        _ if campaign.spec().rules < 3 => true,
        Status::Expired => false,
        Status::Cancelled if campaign.spec().rules >= 8 && !win.issued => false,
        Status::Cancelled => !campaign.spec().claim_again_after_cancel,
        _ => true,
    }
}

/// Checks the stock, the limits and the ranks of every campaign.
fn check_winners(state: &State) -> Result<(), String> {
    for campaign in state.campaigns().iter().map(|c| c.load()) {
        let id = campaign.id().as_str();
        let (mut live, mut users) = (0, BTreeMap::<&str, u32>::new());
        let mut recount = Recount::default();
        for rank in (1..=campaign.ranks()).filter(|rank| !campaign.is_set_aside(*rank)) {
            let win = campaign.win_by_rank(rank).ok_or_else(|| format!("{id} has no rank {rank}"))?;
            let (terms, quantity) = (campaign.terms(&win), campaign.quantity(&win));
            live += u64::from(win.status.is_live()) * u64::from(quantity);
            *users.entry(win.user).or_default() += u32::from(counts_towards_limit(campaign, &win)) * quantity;
            if let Some(terms) = terms.filter(|_| win.status.is_live()) {
                let beyond = recount.add(campaign, &win, &terms);
                ensure!(beyond == Beyond::default(), "{id} rank {rank} is beyond a limit: {beyond:?}");
            }
        }
        ensure!(live <= campaign.stock(), "{id} has {live} live wins of {}", campaign.stock());
        ensure!(live == campaign.live(), "{id} has {live} live units, and counts {}", campaign.live());
        let limit = campaign.spec().per_user_limit;
        let most = users.iter().find(|(_, units)| (1..**units).contains(&limit));
        ensure!(most.is_none(), "{id}: {most:?} wins, the limit is {limit}");
    }
    Ok(())
}

/// Checks that every answer matches the log.
fn check_answers(history: &History, number: u32, state: &State, flow: &Flow) -> Result<(), String> {
    let records = &history.records[&number];
    let (mut ranks, mut presses) = (BTreeMap::<(&str, Rank), Offset>::new(), BTreeMap::new());
    for (i, answer) in history.answered.iter().enumerate().filter(|(_, a)| a.partition == number) {
        let (id, offset) = (&answer.campaign, answer.offset);
        let logged = records.get(offset as usize).map(|r| r.1);
        ensure!(
            logged == Some(answer.verdict),
            "lost: a client was told {:?} in {id} at offset {offset}, the log says {logged:?}",
            answer.verdict
        );
        let (Verdict::Won { rank }, Some((user, key))) = (answer.verdict, &answer.claim) else { continue };
        // Without an idempotency key, another claim can be a new attempt (rules 3).
        let is_retry =
            !key.is_empty() || state.campaign(id).is_some_and(|campaign| campaign.spec().rules < 3);
        let twice = *ranks.entry((id, rank)).or_insert(offset) != offset
            || is_retry && *presses.entry((id, user, key)).or_insert(rank) != rank;
        ensure!(!twice, "{id} rank {rank} or {user}'s press {key:?} was won twice");
        if i < history.checked.0 {
            continue;
        }
        let campaign = state.campaign(id).ok_or_else(|| format!("lost: there is no campaign {id}"))?;
        let win = campaign.win_by_rank(rank).ok_or_else(|| format!("lost: {id} rank {rank}"))?;
        ensure!((win.user, win.key, win.offset) == (user, key, offset), "{id} rank {rank} is another's");
        ensure!(
            answer.code.is_none() || answer.code == flow.codes().code(campaign, rank),
            "{id} rank {rank} has another code"
        );
        if let Some(text) = &answer.receipt {
            let signed =
                receipt::verify(text, &flow.receipt_signer().public_key()).map_err(|e| e.to_string())?;
            let matches = (signed.rank, signed.offset, &*signed.user) == (rank, offset, user)
                && signed.terms == campaign.terms(&win);
            ensure!(matches, "the receipt of {id} rank {rank} says something else");
        }
    }
    Ok(())
}

/// Checks that the ledger matches the log, and that checksums and outbox match the rows. Returns the number
/// of rows.
async fn check_ledger(
    store: &Arc<Store>,
    ledger: &FaultyLedger,
    codes: &Codes,
    at_end: bool,
) -> Result<u64, String> {
    let found = audit(store, ledger, codes).await.map_err(|e| e.to_string())?;
    ensure!(found.agrees(), "the ledger differs from the log: {:?}", found.named);
    ensure!(!at_end || found.not_yet_issued == 0, "{} coupons were never issued", found.not_yet_issued);
    if let Some(refused) = ledger.permanent_error() {
        return Err(format!("the ledger refused a decided change: {refused}"));
    }
    let partitions = store.topics().into_iter().find(|(name, _)| name == CLAIMS_TOPIC).map_or(0, |t| t.1);
    let published = crate::ledger::lock(&ledger.published).clone();
    let may_bypass = published.is_some();
    match published {
        None => ensure!(found.published == 0, "{} events are missing in the outbox", found.published),
        Some(mut ids) if at_end => {
            for number in 0..partitions {
                let waiting = ledger.outbox(number, "", u32::MAX >> 1).await.map_err(|e| e.to_string())?;
                ids.extend(waiting.into_iter().map(|row| row.id));
            }
            ensure!(
                ids.len() as u64 == found.events,
                "{} of {} events are published or in the outbox",
                ids.len(),
                found.events
            );
        }
        // Events can be in transit until the next issuer starts.
        Some(_) => {}
    }
    let mut rows = 0;
    for number in 0..partitions {
        let error = |e: dibs_ledger::LedgerError| e.to_string();
        let windows = ledger.windows(number, 0, u32::MAX >> 1).await.map_err(error)?;
        let coupons = ledger.coupons_claimed(number, 0, u32::MAX >> 1).await.map_err(error)?;
        let sum = coupons.iter().fold(0u64, |sum, c| sum.wrapping_add(c.hash()));
        let sums = windows.iter().fold((0, 0u64), |s, w| (s.0 + w.count, s.1.wrapping_add(w.hash)));
        ensure!(sums == (coupons.len() as u64, sum), "the windows of partition {number} do not add up");
        let events = ledger.outbox(number, "", u32::MAX >> 1).await.map_err(error)?;
        let mut issued = HashSet::new();
        for event in events.iter().filter(|e| &*e.kind == "issued") {
            ensure!(issued.insert(&event.payload), "{} is in the outbox twice", event.payload);
        }
        ensure!(
            may_bypass || issued.len() == coupons.len(),
            "the outbox of partition {number} differs from its rows"
        );
        rows += coupons.len() as u64;
    }
    ensure!(rows == found.rows, "{rows} coupons by offset, {} by campaign", found.rows);
    Ok(rows)
}
