//! The defaults that a time to pay implies: only the shop confirms a reservation, and cancels its coupon.
//!
//! The log omits a flag that is off, so an absent one cannot get a new meaning. A write therefore stores the
//! flag when it introduces the cause, and removes it with the cause.

use dibs_model::{CampaignSpec, Setting, Timestamp};

/// A flag that is on by default while a definition has its cause.
struct ImpliedFlag {
    setting: Setting,
    has_cause: fn(&CampaignSpec) -> bool,
    is_on: fn(&CampaignSpec) -> bool,
}

const FLAGS: [ImpliedFlag; 2] = [
    ImpliedFlag {
        setting: Setting::ServiceConfirms,
        has_cause: |spec| spec.hold_seconds > 0,
        is_on: |spec| spec.service_confirms,
    },
    ImpliedFlag {
        setting: Setting::ServiceCancels,
        has_cause: |spec| spec.hold_seconds > 0 && spec.cancel_until == Timestamp::NEVER,
        is_on: |spec| spec.service_cancels,
    },
];

/// The flags of a whole definition that omits them. A `stored` campaign that has the cause keeps its value,
/// so that an unchanged file changes nothing.
pub(super) fn in_definition(spec: &CampaignSpec, stored: Option<&CampaignSpec>) -> Vec<(Setting, bool)> {
    let value_of = |flag: &ImpliedFlag| match stored {
        _ if !(flag.has_cause)(spec) => false,
        Some(stored) if (flag.has_cause)(stored) => (flag.is_on)(stored),
        _ => true,
    };
    FLAGS.iter().map(|flag| (flag.setting, value_of(flag))).collect()
}

/// The flags that get another value, because a change introduces or removes their cause.
pub(super) fn in_change(before: &CampaignSpec, after: &CampaignSpec) -> Vec<(Setting, bool)> {
    let mut changed = Vec::new();
    for ImpliedFlag { setting, has_cause, is_on } in FLAGS {
        let is_implied = has_cause(after);
        if is_implied != has_cause(before) && is_implied != is_on(before) {
            changed.push((setting, is_implied));
        }
    }
    changed
}
