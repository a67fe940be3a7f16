//! The complete content of a ledger, for comparison.

use std::collections::BTreeMap;

use dibs_ledger::{Campaign, Counts, Coupon, Ledger, OutboxRow, WINDOW_OFFSETS, Window, window_start};
use dibs_model::{Offset, Partition};

/// Complete content of some partitions.
#[derive(Debug, PartialEq, Eq)]
pub struct Dump {
    /// All campaigns and their counts.
    pub campaigns: Vec<(Campaign, Counts)>,
    /// All coupons, by partition and offset of the claim.
    pub coupons: Vec<Coupon>,
    /// All windows.
    pub windows: Vec<Window>,
    /// All outbox rows.
    pub outbox: Vec<OutboxRow>,
    /// Next offset of each partition.
    pub next_offsets: Vec<Option<Offset>>,
}

/// Reads everything, with small pages.
pub async fn dump<L: Ledger>(ledger: &L, partitions: &[Partition]) -> Dump {
    const PAGE: u32 = 7;
    let mut dump =
        Dump { campaigns: vec![], coupons: vec![], windows: vec![], outbox: vec![], next_offsets: vec![] };
    loop {
        let after = dump.campaigns.last().map_or("".into(), |(campaign, _)| campaign.id.clone());
        let page = ledger.campaigns(&after, PAGE).await.expect("campaigns");
        dump.campaigns.extend_from_slice(&page);
        if page.is_empty() {
            break;
        }
    }
    for &partition in partitions {
        let mut from = 0;
        loop {
            let page = ledger.coupons_claimed(partition, from, PAGE).await.expect("coupons");
            let Some(last) = page.last() else { break };
            from = last.offset + 1;
            dump.coupons.extend(page);
        }
        from = 0;
        loop {
            let page = ledger.windows(partition, from, PAGE).await.expect("windows");
            let Some(last) = page.last() else { break };
            from = last.to;
            dump.windows.extend(page);
        }
        let mut after: Box<str> = "".into();
        loop {
            let page = ledger.outbox(partition, &after, PAGE).await.expect("outbox");
            let Some(last) = page.last() else { break };
            after = last.id.clone();
            dump.outbox.extend(page);
        }
        dump.next_offsets.push(ledger.next_offset(partition).await.expect("the next offset"));
    }
    dump
}

impl Dump {
    /// Number of coupons of a campaign in each status. The campaign must have a row.
    pub fn counts(&self, campaign: &str) -> Counts {
        let found = self.campaigns.iter().find(|(row, _)| &*row.id == campaign);
        found.unwrap_or_else(|| panic!("there is no campaign {campaign}")).1
    }

    /// Computes the windows again from the coupons.
    pub fn recomputed_windows(&self) -> Vec<Window> {
        let mut windows = BTreeMap::<(Partition, Offset), (u64, u64)>::new();
        for coupon in &self.coupons {
            let sum = windows.entry((coupon.partition, window_start(coupon.offset))).or_default();
            *sum = (sum.0 + 1, sum.1.wrapping_add(coupon.hash()));
        }
        let window = |((partition, from), (count, hash))| Window {
            partition,
            from,
            to: from + WINDOW_OFFSETS,
            count,
            hash,
        };
        windows.into_iter().map(window).collect()
    }
}
