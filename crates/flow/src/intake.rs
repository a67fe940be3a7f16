//! The second step: appends a command to the log. Its caller waits for the verdict.

use std::{
    collections::{HashMap, VecDeque},
    hash::{BuildHasher, Hasher},
    sync::Arc,
};

use dibs_coupon::receipt::Group;
use dibs_decide::Claim;
use dibs_log::{AppendError, batch::Header};
use dibs_model::{Command, Offset, Timestamp, Verdict};
use dibs_trace::Trace;
use hashbrown::HashTable;
use tokio::{sync::oneshot, time::Instant};

use crate::{
    records::{ACTOR_HEADER, REVISION_HEADER},
    remote::{Appender, Ticket},
};

/// The answer to a command whose record is durable and decided.
#[derive(Clone)]
pub struct Answer {
    /// The verdict.
    pub verdict: Verdict,
    /// Offset of the record.
    pub offset: Offset,
    /// Timestamp of the record.
    pub timestamp: Timestamp,
    /// Where to get the receipt of a win: its group and index.
    pub receipt: Option<(Arc<Group>, u32)>,
}

/// Why a command has no verdict.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// Too many commands or bytes are in flight. The command was not appended.
    #[error("too many claims at once")]
    Overloaded,
    /// The log cannot be written now. The command was not appended.
    #[error("the log cannot be written: {0}")]
    Unavailable(Arc<str>),
    /// The write failed, or the server is stopping. The command may take effect or not: a retry tells.
    #[error("the outcome is unknown")]
    Unknown,
}

pub(crate) type Reply = oneshot::Sender<Result<Answer, CommandError>>;
/// Receives the answer.
pub(crate) type Waiter = oneshot::Receiver<Result<Answer, CommandError>>;

/// Who has sent a command. The headers of its record say it.
#[derive(Clone, Default)]
pub(crate) struct Sender<'a> {
    /// Name of the API key, or empty.
    pub(crate) actor: &'a str,
    pub(crate) trace: Option<Trace>,
    /// The revision of the campaign that the command expects.
    pub(crate) revision: Option<u64>,
}

/// A command that is appended and not decided.
pub(crate) struct Pending {
    ticket: Ticket,
    hash: u64,
    /// Campaign, user, request key and any wish of a claim, separated by NUL bytes, which none of them can contain. Empty for
    /// other commands.
    identity: Box<[u8]>,
    pub(crate) campaign: Arc<str>,
    /// Callers that wait for the verdict. Several, if the same claim arrived again meanwhile.
    pub(crate) replies: Vec<Reply>,
}

impl Pending {
    /// A command that is not appended yet.
    fn new(campaign: &Arc<str>, identity: Box<[u8]>, hash: u64, reply: Reply) -> Pending {
        Pending { ticket: 0, hash, identity, campaign: campaign.clone(), replies: vec![reply] }
    }

    /// The user of a claim; empty for other commands.
    pub(crate) fn user(&self) -> &str {
        let user = self.identity.split(|b| *b == 0).nth(1).unwrap_or_default();
        std::str::from_utf8(user).expect("it was taken from a text")
    }
}

/// The commands of one partition that are in flight.
pub(crate) struct Intake {
    appender: Appender,
    /// In the order of their tickets.
    queue: VecDeque<Pending>,
    /// Number of commands that have left the queue. The command with number `n` is at index `n - left`.
    left: u64,
    /// Numbers of the claims in the queue, by identity.
    claims: HashTable<u64>,
    /// Number of claims in the queue by campaign. There are no zeros.
    by_campaign: HashMap<Arc<str>, u64>,
    hasher: foldhash::fast::RandomState,
    limit: usize,
    /// Since when no command was decided although there are some, or although the last ones were abandoned.
    silent_since: Option<Instant>,
    /// Number of commands whose callers were told that the outcome is unknown.
    abandoned: u64,
}

impl Intake {
    pub(crate) fn new(appender: Appender, limit: usize) -> Intake {
        Intake {
            appender,
            queue: VecDeque::new(),
            left: 0,
            claims: HashTable::new(),
            by_campaign: HashMap::new(),
            hasher: foldhash::fast::RandomState::default(),
            limit,
            silent_since: None,
            abandoned: 0,
        }
    }

    /// See the field.
    pub(crate) fn silent_since(&self) -> Option<Instant> {
        self.silent_since
    }

    /// See the field. While it stays the same, a new command follows all earlier ones in the log.
    pub(crate) fn abandoned(&self) -> u64 {
        self.abandoned
    }

    /// Notes that a command was decided, or that there is none whose answer could end the silence.
    pub(crate) fn end_silence(&mut self) {
        self.silent_since = (!self.queue.is_empty()).then(Instant::now);
    }

    pub(crate) fn in_flight(&self, campaign: &str) -> u64 {
        self.by_campaign.get(campaign).copied().unwrap_or(0)
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Appends a claim. If the same claim is in flight, the caller shares its answer and nothing is appended.
    pub(crate) fn claim(
        &mut self,
        scratch: &mut Vec<u8>,
        campaign: &Arc<str>,
        Claim { user, key, wish }: Claim<'_>,
        sender: Sender<'_>,
    ) -> Result<Waiter, CommandError> {
        let (reply, waiter) = oneshot::channel();
        scratch.clear();
        for (i, part) in [campaign, user, key].into_iter().enumerate() {
            scratch.extend_from_slice(if i > 0 { b"\0" } else { b"" });
            scratch.extend_from_slice(part.as_bytes());
        }
        if let Some(wish) = wish {
            scratch.push(0);
            serde_json::to_writer(&mut *scratch, wish).expect("texts and numbers are JSON");
        }
        let hash = self.hash(scratch);
        let same = |n: &u64| *self.queue[(n - self.left) as usize].identity == scratch[..];
        if let Some(&number) = self.claims.find(hash, same) {
            self.queue[(number - self.left) as usize].replies.push(reply);
            return Ok(waiter);
        }
        let identity = scratch.as_slice().into();
        scratch.clear();
        Command::encode_claim(user, key, wish, scratch);
        self.append(scratch, sender, Pending::new(campaign, identity, hash, reply))?;
        let number = self.left + self.queue.len() as u64 - 1;
        let (queue, left) = (&self.queue, self.left);
        self.claims.insert_unique(hash, number, |n| queue[(n - left) as usize].hash);
        match self.by_campaign.get_mut(campaign) {
            Some(n) => *n += 1,
            None => drop(self.by_campaign.insert(campaign.clone(), 1)),
        }
        Ok(waiter)
    }

    /// Appends any other command.
    pub(crate) fn command(
        &mut self,
        campaign: &Arc<str>,
        command: &Command<'_>,
        actor: &str,
    ) -> Result<Waiter, CommandError> {
        self.command_at(campaign, command, actor, None)
    }

    /// Like [`Intake::command`]. The log refuses the command if the campaign has another revision.
    pub(crate) fn command_at(
        &mut self,
        campaign: &Arc<str>,
        command: &Command<'_>,
        actor: &str,
        revision: Option<u64>,
    ) -> Result<Waiter, CommandError> {
        let (reply, waiter) = oneshot::channel();
        let pending = Pending::new(campaign, Box::default(), 0, reply);
        self.append(&command.to_json(), Sender { actor, trace: dibs_trace::current(), revision }, pending)?;
        Ok(waiter)
    }

    /// Appends a command that nobody waits for.
    pub(crate) fn send(&mut self, campaign: &str, command: &Command<'_>) -> Result<Ticket, AppendError> {
        self.appender.append(campaign.as_bytes(), &command.to_json(), &[])
    }

    fn append(
        &mut self,
        value: &[u8],
        Sender { actor, trace, revision }: Sender<'_>,
        mut pending: Pending,
    ) -> Result<(), CommandError> {
        if self.queue.len() >= self.limit {
            return Err(CommandError::Overloaded);
        }
        let (trace, revision) = (
            trace.map(|trace| trace.headers()).unwrap_or_default(),
            revision.map(|number| number.to_string()),
        );
        let of_trace = |name| Header {
            name,
            value: trace.iter().find(|(own, _)| *own == name).map(|(_, value)| value.as_bytes()),
        };
        let mut headers = [
            Header { name: ACTOR_HEADER, value: Some(actor.as_bytes()).filter(|name| !name.is_empty()) },
            of_trace(dibs_trace::HEADER),
            of_trace(dibs_trace::STATE_HEADER),
            Header { name: REVISION_HEADER, value: revision.as_ref().map(String::as_bytes) },
        ];
        headers.sort_by_key(|header| header.value.is_none());
        let headers = &headers[..headers.partition_point(|header| header.value.is_some())];
        let appended = self.appender.append(pending.campaign.as_bytes(), value, headers);
        pending.ticket = appended.map_err(|e| match e {
            AppendError::Full => CommandError::Overloaded,
            other => CommandError::Unavailable(other.to_string().into()),
        })?;
        debug_assert!(self.queue.back().is_none_or(|last| last.ticket < pending.ticket));
        self.silent_since.get_or_insert_with(Instant::now);
        self.queue.push_back(pending);
        Ok(())
    }

    /// Whether a caller still waits for an answer.
    pub(crate) fn has_callers(&self) -> bool {
        self.queue.iter().flat_map(|pending| &pending.replies).any(|reply| !reply.is_closed())
    }

    /// Ticket of the first command in the queue.
    pub(crate) fn first_ticket(&self) -> Option<Ticket> {
        self.queue.front().map(|p| p.ticket)
    }

    /// Removes the command with this ticket from the queue. `None` if nobody waits for it.
    ///
    /// Records are decided in the order of their tickets. So earlier commands that are still in the queue did not reach
    /// the log, or will be there twice: their callers have to ask again.
    pub(crate) fn decided(&mut self, ticket: Ticket) -> Option<Pending> {
        while self.first_ticket().is_some_and(|first| first < ticket) {
            self.abandon_first();
        }
        if self.first_ticket() == Some(ticket) { self.pop() } else { None }
    }

    /// Tells every caller that the outcome is unknown, and empties the queue.
    pub(crate) fn abandon(&mut self) {
        while !self.queue.is_empty() {
            self.abandon_first();
        }
    }

    fn abandon_first(&mut self) {
        self.abandoned += 1;
        for reply in self.pop().into_iter().flat_map(|pending| pending.replies) {
            // A caller that has gone away does not mind.
            let _ = reply.send(Err(CommandError::Unknown));
        }
    }

    fn pop(&mut self) -> Option<Pending> {
        let first = self.queue.pop_front()?;
        let number = self.left;
        self.left += 1;
        if !first.identity.is_empty() {
            if let Ok(entry) = self.claims.find_entry(first.hash, |n| *n == number) {
                entry.remove();
            }
            if let Some(n) = self.by_campaign.get_mut(&first.campaign) {
                *n -= 1;
                if *n == 0 {
                    self.by_campaign.remove(&first.campaign);
                }
            }
        }
        Some(first)
    }

    fn hash(&self, identity: &[u8]) -> u64 {
        let mut hasher = self.hasher.build_hasher();
        hasher.write(identity);
        hasher.finish()
    }
}
