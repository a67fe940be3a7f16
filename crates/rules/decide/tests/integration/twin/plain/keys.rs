//! An idempotency key names one command.

use dibs_model::{Command, Verdict};

use super::Twin;

/// What an idempotency key is unique for, and the key.
fn scope<'c>(command: &'c Command<'_>) -> Option<(String, &'c str)> {
    let (scope, key) = match command {
        Command::Confirm { user, key, .. } => (format!("confirm {user}"), key),
        Command::Extend { user, key, .. } => (format!("extend {user}"), key),
        Command::Grant { user, key, .. } => (format!("grant {user}"), key),
        Command::Cancel { user, key, .. } | Command::Leave { user, key } => (format!("cancel {user}"), key),
        Command::Unredeem { rank, key } | Command::UnredeemFor { rank, key, .. } => {
            (format!("undo {rank}"), key)
        }
        Command::Restock { key, .. }
        | Command::Resume { key, .. }
        | Command::Change { key, .. }
        | Command::Brake { key, .. } => (command.kind().name().into(), key),
        _ => return None,
    };
    (!key.is_empty()).then_some((scope, key))
}

fn without_sender(command: &Command<'static>) -> Command<'static> {
    match command.clone() {
        Command::Cancel { user, rank, key, order, .. } => Command::Cancel {
            user,
            rank,
            key,
            by: None,
            order: order.filter(|order| !order.is_empty()),
            names_refund: false,
        },
        Command::UnredeemFor { rank, by, order, key, .. } => {
            Command::UnredeemFor { rank, by, order, key, sender: None, is_order_exact: false }
        }
        Command::Grant { user, key, mut grant } => {
            grant.counts_from_opening = false;
            grant.adds_on_top = false;
            grant.names_refund = false;
            Command::Grant { user, key, grant }
        }
        other => other,
    }
}

impl Twin {
    pub(crate) fn apply(&mut self, ts: i64, command: &Command<'static>) -> Verdict {
        self.events.clear();
        if ts - self.now >= 2_000 {
            self.silence = Some((self.now, ts));
        }
        self.now = self.now.max(ts);
        let first =
            self.accepted.iter().find(|earlier| scope(command).is_some() && scope(earlier) == scope(command));
        let is_brake = matches!(command, Command::Brake { .. });
        match first.map(|first| without_sender(first) == without_sender(command)) {
            Some(false) if is_brake || matches!(command, Command::Grant { .. }) || self.rules() >= 7 => {
                return Verdict::KeyReused;
            }
            Some(true) if is_brake => return Verdict::Done,
            Some(true) if matches!(command, Command::Leave { .. }) => return Verdict::Cancelled,
            _ => {}
        }
        if let Command::Keep { rank } = command
            && self.withdrawing.contains(rank)
        {
            self.recalled.remove(rank);
            self.abused.remove(rank);
            self.refundable.remove(rank);
        }
        let verdict = self.carry_out(command);
        self.start_validities();
        if [
            "cancelled",
            "cancellation_pending",
            "extended",
            "confirmed",
            "done",
            "restocked",
            "unredeemed",
            "granted",
        ]
        .contains(&verdict.name())
        {
            self.accepted.push(command.clone());
        }
        verdict
    }
}
