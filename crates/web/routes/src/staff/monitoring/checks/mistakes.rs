//! Shows the mistakes of a campaign's plan in its pre-launch checks.

use dibs_api::{
    live::{CampaignCheck, CheckName, CheckValue},
    plan::{PlanStatement, StatementKind as Kind},
};

pub(super) fn add_to(checks: &mut Vec<CampaignCheck>, mistakes: &[PlanStatement]) {
    for PlanStatement { kind, text, .. } in mistakes {
        let Some(name) = check_of(*kind) else { continue };
        let index = checks.iter().position(|check| check.name == name).unwrap_or_else(|| {
            checks.push(CampaignCheck { name, ok: true, warning: false, value: CheckValue::default() });
            checks.len() - 1
        });

        let check = &mut checks[index];
        check.ok &= !matches!(kind, Kind::DataMissing | Kind::KeyRepeats);
        check.warning = check.ok;

        let value = &mut check.value;
        value.mistakes.get_or_insert_default().push(*kind);
        value.error = Some(value.error.take().map_or(text.clone(), |earlier| format!("{earlier}; {text}")));
        if name == CheckName::Cancellation {
            value.is_unlimited = Some(true);
        }
    }
}

/// `rows_rejected` has no check here, because the inspection of the table has reported it already.
fn check_of(kind: Kind) -> Option<CheckName> {
    match kind {
        Kind::CustomersConfirm | Kind::NothingToConfirm => Some(CheckName::Confirmation),
        Kind::CustomersCancel => Some(CheckName::Cancellation),
        Kind::DataMissing
        | Kind::KeyRepeats
        | Kind::KeyRepeatsAfterCancel
        | Kind::KeyShared
        | Kind::RowsExist
        | Kind::RowsUnknown => Some(CheckName::CouponTable),
        _ => None,
    }
}
