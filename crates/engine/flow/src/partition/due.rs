//! The commands that time makes due: `open`, `end`, `close`, `remind`, `sweep`, `dequeue` and `expire`.

use dibs_decide::State;
use dibs_model::{CampaignId, Command, Offset, Timestamp};

/// Maximum number of campaigns that get due commands at once. After a long pause of the server, there can be
/// many.
const CAMPAIGNS: usize = 1_000;
/// Maximum number of reservations of a campaign that expire at once.
const RESERVATIONS: usize = 1_000;

/// The commands that are due at this time, in the order in which they must be appended. The log's time
/// decides their effect. The ledger has all records before `issued`.
pub(crate) fn due_commands(
    state: &State,
    now: Timestamp,
    issued: Offset,
) -> impl Iterator<Item = (&CampaignId, Command<'static>)> {
    state.due(now).take(CAMPAIGNS).flat_map(move |campaign| {
        // An older program stops at such a record, so only the campaigns that need the rule get it.
        let counts_from_admission = campaign.spec().validity.days > 0;
        let names_refunds = campaign.recall_reason().is_some();
        let changes = [
            (campaign.is_due_to_open(now) || campaign.is_behind(now), Command::Open),
            (campaign.is_due_to_end(now), Command::End),
            // Before `expire`, which would give the unit to the waitlist.
            (campaign.is_due_to_close(now), Command::Close { key: "".into() }),
            (campaign.is_due_to_remind(now), Command::Remind),
            (campaign.is_due_to_sweep(issued), Command::Sweep { names_refunds }),
            (campaign.is_due_to_dequeue(now), Command::Dequeue { counts_from_admission }),
        ];
        let changes = changes.into_iter().filter(|(is_due, _)| *is_due).map(|(_, command)| command);
        let expired =
            campaign.deadlines().take_while(move |(_, deadline)| *deadline < now).take(RESERVATIONS);
        let commands = changes.chain(expired.map(|(rank, _)| Command::Expire { rank }));
        commands.map(|command| (campaign.id(), command))
    })
}
