//! A campaign as bytes, for snapshots and the archive. A change here needs a new version of the snapshot.

use alloc::{boxed::Box, vec::Vec};

use dibs_model::{CampaignId, Command, Timestamp};

use crate::{
    campaign::{Campaign, CampaignChange, ChangeKind, Redemption},
    code_numbers::CodeNumbers,
    waitlist::WaitingClaim,
    winners::{Status, Winners},
};

pub(crate) fn put_u64(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(&value.to_be_bytes());
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

pub(crate) fn put_campaign(out: &mut Vec<u8>, c: &Campaign) {
    put_bytes(out, c.id.as_str().as_bytes());
    put_bytes(out, &Command::Create(c.spec.clone()).to_json());
    put_bytes(out, &c.first_spec.as_ref().map_or(Vec::new(), |spec| Command::Create(spec.clone()).to_json()));
    put_u64(out, c.created);
    put_u64(out, c.stock);
    put_u64(out, c.codes);
    put_code_numbers(out, &c.code_numbers);
    out.push(u8::from(c.paused));
    out.push(u8::from(c.closed));
    out.push(u8::from(c.opened));
    out.push(u8::from(c.ended));
    put_bytes(out, c.seed.as_deref().unwrap_or_default().as_bytes());
    put_u64(out, u64::from(c.reminded));
    put_u64(out, c.won_at.len() as u64);
    for (rank, time) in &c.won_at {
        put_u64(out, u64::from(*rank));
        put_u64(out, time.0 as u64);
    }
    put_u64(out, c.winners.len());
    for rank in 1..=c.ranks() {
        let win = c.winners.get(rank).expect("ranks are contiguous");
        out.push(win.status as u8);
        out.push(c.winners.flags(rank));
        put_u64(out, win.offset);
        put_u64(out, win.timestamp.0 as u64);
        put_u64(out, win.decided);
        put_bytes(out, win.user.as_bytes());
        put_bytes(out, win.key.as_bytes());
    }
    put_u64(out, c.reservations.len() as u64);
    for (rank, deadline) in &c.reservations {
        put_u64(out, u64::from(*rank));
        put_u64(out, deadline.0 as u64);
    }
    put_u64(out, c.redemptions.len() as u64);
    for (rank, redemption) in &c.redemptions {
        put_u64(out, u64::from(*rank));
        put_bytes(out, redemption.by.as_bytes());
        put_bytes(out, redemption.key.as_bytes());
        put_u64(out, redemption.at.0 as u64);
    }
    put_u64(out, c.waitlist.len());
    for waiting in c.waitlist.iter() {
        put_bytes(out, waiting.user.as_bytes());
        put_bytes(out, waiting.key.as_bytes());
        put_u64(out, waiting.offset);
        put_u64(out, waiting.timestamp.0 as u64);
    }
    put_u64(out, c.restocks.len() as u64);
    for (key, stock) in &c.restocks {
        put_bytes(out, key.as_bytes());
        put_u64(out, *stock);
    }
    put_u64(out, c.actors.len() as u64);
    for (rank, actor) in &c.actors {
        put_u64(out, u64::from(*rank));
        put_bytes(out, actor.as_bytes());
    }
    put_u64(out, c.changes.len() as u64);
    for change in &c.changes {
        put_change(out, change);
    }
    for requests in [&c.user_requests, &c.coupon_requests, &c.operator_requests] {
        put_u64(out, requests.iter().len() as u64);
        for (id, rank) in requests.iter() {
            put_bytes(out, id.as_bytes());
            put_u64(out, u64::from(rank));
        }
    }
}

pub(crate) fn put_code_numbers(out: &mut Vec<u8>, codes: &CodeNumbers) {
    for number in [u64::from(codes.same), u64::from(codes.last), codes.passed, codes.numbers.len() as u64] {
        put_u64(out, number);
    }
    for (rank, number) in &codes.numbers {
        put_u64(out, u64::from(*rank));
        put_u64(out, u64::from(*number));
    }
    put_u64(out, codes.removed.len() as u64);
    for (first, last) in &codes.removed {
        put_u64(out, u64::from(*first));
        put_u64(out, u64::from(*last));
    }
}

/// Encodes a change as time, type number, amount (0 if the type has none) and API key.
fn put_change(out: &mut Vec<u8>, change: &CampaignChange) {
    let (kind, amount) = match change.kind {
        ChangeKind::Create => (0, 0),
        ChangeKind::Restock { units } => (1, units),
        ChangeKind::Pause => (2, 0),
        ChangeKind::Resume => (3, 0),
        ChangeKind::Close => (4, 0),
        ChangeKind::Codes { imported } => (5, imported),
        ChangeKind::Open => (6, 0),
        ChangeKind::RemoveCodes { removed } => (7, removed),
        ChangeKind::Change => (8, 0),
        ChangeKind::End => (9, 0),
        ChangeKind::Draw => (10, 0),
    };
    put_u64(out, change.at.0 as u64);
    out.push(kind);
    put_u64(out, amount);
    put_bytes(out, change.actor.as_bytes());
}

/// Decoder. All methods return `None` if the bytes are too short or invalid.
pub(crate) struct SnapshotReader<'a>(pub(crate) &'a [u8]);

impl<'a> SnapshotReader<'a> {
    fn byte(&mut self) -> Option<u8> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*first)
    }

    pub(crate) fn u64(&mut self) -> Option<u64> {
        let (first, rest) = self.0.split_first_chunk::<8>()?;
        self.0 = rest;
        Some(u64::from_be_bytes(*first))
    }

    pub(crate) fn time(&mut self) -> Option<Timestamp> {
        self.u64().map(|t| Timestamp(t as i64))
    }

    fn rank(&mut self) -> Option<u32> {
        self.u64()?.try_into().ok()
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let (len, rest) = self.0.split_first_chunk::<4>()?;
        let (bytes, rest) = rest.split_at_checked(u32::from_be_bytes(*len) as usize)?;
        self.0 = rest;
        Some(bytes)
    }

    pub(crate) fn text(&mut self) -> Option<&'a str> {
        core::str::from_utf8(self.bytes()?).ok()
    }

    pub(crate) fn campaign(&mut self, seed: u64) -> Option<Campaign> {
        let id = CampaignId::new(self.text()?).ok()?;
        let Ok(Command::Create(spec)) = Command::decode(self.bytes()?) else { return None };
        let first_spec = match self.bytes()? {
            [] => None,
            create => match Command::decode(create) {
                Ok(Command::Create(spec)) => Some(spec),
                _ => return None,
            },
        };
        let mut c = Campaign::new(id, spec, self.u64()?, seed);
        c.first_spec = first_spec;
        c.stock = self.u64()?;
        c.codes = self.u64()?;
        c.code_numbers = self.code_numbers()?;
        c.paused = self.byte()? == 1;
        c.closed = self.byte()? == 1;
        c.opened = self.byte()? == 1;
        c.ended = self.byte()? == 1;
        c.seed = Some(self.text()?).filter(|seed| !seed.is_empty()).map(Into::into);
        c.reminded = self.rank()?;
        for _ in 0..self.u64()? {
            c.won_at.insert(self.rank()?, self.time()?);
        }
        c.winners = self.winners(seed)?;
        for _ in 0..self.u64()? {
            c.reservations.insert(self.rank()?, self.time()?);
        }
        for _ in 0..self.u64()? {
            let rank = self.rank()?;
            let (by, key) = (Box::from(self.text()?), Box::from(self.text()?));
            c.redemptions.insert(rank, Redemption { by, key, at: self.time()? });
        }
        for _ in 0..self.u64()? {
            let (user, key) = (Box::from(self.text()?), Box::from(self.text()?));
            c.waitlist.push(WaitingClaim { user, key, offset: self.u64()?, timestamp: self.time()? });
        }
        for _ in 0..self.u64()? {
            c.restocks.push_back((self.text()?.into(), self.u64()?));
        }
        for _ in 0..self.u64()? {
            c.actors.insert(self.rank()?, self.text()?.into());
        }
        for _ in 0..self.u64()? {
            c.changes.push_back(self.change()?);
        }
        for requests in [&mut c.user_requests, &mut c.coupon_requests, &mut c.operator_requests] {
            for _ in 0..self.u64()? {
                requests.restore(self.text()?, self.rank()?);
            }
        }
        Some(c)
    }

    pub(crate) fn code_numbers(&mut self) -> Option<CodeNumbers> {
        let (same, last, passed, numbers) = (self.rank()?, self.rank()?, self.u64()?, self.u64()?);
        let mut codes = CodeNumbers { same, last, passed, ..CodeNumbers::default() };
        for _ in 0..numbers {
            codes.restore(self.rank()?, self.rank()?);
        }
        for _ in 0..self.u64()? {
            codes.removed.push_back((self.rank()?, self.rank()?));
        }
        Some(codes)
    }

    fn change(&mut self) -> Option<CampaignChange> {
        let (at, kind, amount) = (self.time()?, self.byte()?, self.u64()?);
        let kind = match kind {
            0 => ChangeKind::Create,
            1 => ChangeKind::Restock { units: amount },
            2 => ChangeKind::Pause,
            3 => ChangeKind::Resume,
            4 => ChangeKind::Close,
            5 => ChangeKind::Codes { imported: amount },
            6 => ChangeKind::Open,
            7 => ChangeKind::RemoveCodes { removed: amount },
            8 => ChangeKind::Change,
            9 => ChangeKind::End,
            10 => ChangeKind::Draw,
            _ => return None,
        };
        Some(CampaignChange { at, kind, actor: self.text()?.into() })
    }

    fn winners(&mut self, seed: u64) -> Option<Winners> {
        let mut winners = Winners::new(seed);
        let wins = self.u64()?;
        // Limits the allocation for a corrupt count: every win has more than 20 bytes.
        winners.reserve((wins as usize).min(self.0.len() / 20));
        for _ in 0..wins {
            let (status, flags) = (Status::from_byte(self.byte()?)?, self.byte()?);
            let claim = (self.u64()?, self.time()?);
            let decided = self.u64()?;
            winners.restore(self.text()?, self.text()?, claim, decided, (status, flags));
        }
        Some(winners)
    }
}
