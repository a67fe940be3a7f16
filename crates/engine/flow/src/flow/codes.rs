//! Changes the list of a campaign's imported codes, and tells the log about it.

use dibs_decide::Campaign;
use dibs_model::{CampaignId, CodeSource, Command, Verdict};
use futures_util::future::try_join_all;

use super::Flow;
use crate::{
    code_import::{ImportError, RemoveCodesError, RemovedCodes},
    partition::append_queue::CommandError,
};

/// Commands that share a write to the log, if the codes to remove are scattered over the list.
const REMOVALS_AT_ONCE: usize = 1_000;

impl Flow {
    /// Adds partner codes to the end of a campaign's list, durably. Codes that the list has already count
    /// once. Blocks for a disk write. Returns the length of the list.
    pub fn import_codes<'c>(
        &self,
        campaign: &CampaignId,
        lines: impl Iterator<Item = &'c str>,
    ) -> Result<u64, ImportError> {
        self.import.import(campaign, lines)
    }

    /// Numbers of the codes to remove. Codes that a restore has set aside are included only if `codes` names
    /// them.
    ///
    /// A removed code can be imported again, and so be issued twice. Example: codes 61 to 100 are set aside,
    /// and a lost win has 61. Removing all codes and importing the same file must not put code 61 on sale.
    pub fn codes_to_remove(&self, campaign: &CampaignId, codes: Option<&[&str]>) -> Vec<u32> {
        let mut numbers = self.codes.numbers(campaign, codes);
        if codes.is_none() {
            let is_set_aside = self.set_aside_codes(campaign);
            numbers.retain(|number| !is_set_aside(*number));
        }
        numbers
    }

    /// Returns a predicate for the code numbers that a restore has set aside. Unlike removed codes, they stay
    /// in the list.
    ///
    /// These include the leftovers of a campaign that had ended, because a lost grant may have one.
    pub fn set_aside_codes(&self, id: &CampaignId) -> impl Fn(u32) -> bool + use<> {
        let state = self.partition(id.as_str()).state();
        let campaign = state.campaign(id.as_str());
        let created_since_restore = campaign.filter(|campaign| campaign.timeline() == state.timeline());
        let last = created_since_restore.map_or(u32::MAX, Campaign::codes_removed_early);
        let may_lack_grants = campaign.is_some_and(|campaign| campaign.may_reuse_lost_rank(state.timeline()));

        // A copy, because the decider waits while the state is locked.
        let numbers = match state.code_numbers(id.as_str()) {
            Some(numbers) if state.timeline() > 0 => numbers.clone(),
            _ => Default::default(),
        };
        move |number| {
            (number <= last && numbers.is_removed(number))
                || (may_lack_grants && numbers.rank(number).is_none())
        }
    }

    /// Removes imported codes that no win has: those in `codes`, or all. Works before the campaign is
    /// created, too. `actor` is the name of the API key, or empty.
    pub async fn remove_codes(
        &self,
        campaign: &CampaignId,
        codes: Option<&[&str]>,
        actor: &str,
    ) -> Result<RemovedCodes, RemoveCodesError> {
        let numbers = self.codes_to_remove(campaign, codes);
        let partition = self.partition(campaign.as_str());

        // The log decides which codes are still unused, because winners get codes at the same time.
        let ranges: Vec<Command<'_>> = numbers
            .chunk_by(|a, b| a + 1 == *b)
            .map(|range| Command::RemoveCodes { from: range[0], to: range[range.len() - 1] })
            .collect();
        for commands in ranges.chunks(REMOVALS_AT_ONCE) {
            let sent = commands.iter().map(|command| partition.command(campaign.as_str(), command, actor));
            let refused =
                try_join_all(sent).await?.into_iter().find(|answer| answer.verdict != Verdict::Done);
            if let Some(answer) = refused {
                return Err(RemoveCodesError::Refused(answer.verdict));
            }
        }

        // A code that a winner has got was not removed, and stays in the list.
        let (given, removed): (Vec<u32>, Vec<u32>) = {
            let state = partition.state();
            let owner = |number: &u32| state.code_numbers(campaign.as_str())?.rank(*number);
            numbers.iter().partition(|number| owner(number).is_some())
        };
        let counts = RemovedCodes { removed: removed.len(), given: given.len() };

        // Last, so that a code leaves the list only after the log has stopped giving it out.
        let import = self.import.clone();
        let campaign = campaign.clone();
        let written = tokio::task::spawn_blocking(move || import.remove(&campaign, &removed));
        written.await.expect("removing codes does not panic")?;
        Ok(counts)
    }

    /// Records in the log how long a campaign's list of codes is. The ledger then gets the codes of wins that
    /// came before their codes. Also binds the campaign's units to its codes.
    ///
    /// Call it after an import and after the creation of a campaign. It does nothing if the log is up to
    /// date. `actor` is the name of the API key, or empty.
    pub async fn announce_codes(&self, campaign: &CampaignId, actor: &str) -> Result<(), CommandError> {
        let partition = self.partition(campaign.as_str());
        let imported = self.codes.imported(campaign);
        let has_new_codes = partition
            .state()
            .campaign(campaign.as_str())
            .is_some_and(|c| c.spec().codes == CodeSource::Imported && c.imported_codes() < imported);
        if has_new_codes {
            partition.command(campaign.as_str(), &Command::Codes { imported }, actor).await?;
        }

        let is_outdated = partition.state().campaign(campaign.as_str()).is_some_and(Campaign::needs_upgrade);
        if is_outdated {
            partition.command(campaign.as_str(), &Command::Upgrade, actor).await?;
        }
        Ok(())
    }
}
