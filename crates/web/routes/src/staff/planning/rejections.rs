//! Tells staff why the log has rejected a definition or a change.

use dibs_api::campaigns::ChangeObstacle as Name;
use dibs_decide::{Campaign, ChangeRejection, Mutability, Obstacle};
use dibs_flow::now;
use dibs_model::{CampaignSpec, Setting, SpecChange, Timestamp, Verdict};

use crate::wire::problem::{Problem, ProblemType};

/// Explains why the log has rejected a change: which setting it is, and what stands in the way.
pub(crate) fn rejected_change((obstacle, setting): ChangeRejection, campaign: &Campaign) -> Problem {
    let (name, why): (_, &str) = match obstacle {
        // The request was valid when it was checked, so the campaign must have changed since.
        Obstacle::Invalid => return Problem::changed_meanwhile(),
        Obstacle::Closed => {
            (Name::Closed, &format!(", because the campaign has ended. {}", advice_after_end(campaign)))
        }
        Obstacle::DrawPending => (Name::DrawPending, " until the draw, because it would affect the result"),
        Obstacle::StockLimit => (Name::StockLimit, ", because the campaign would not have enough safe codes"),
        Obstacle::ShutRow => (
            Name::ShutRow,
            ", because a day or a store with the quantity 0 would lose its limit, and open. Keep that limit, or first give the row a quantity",
        ),
        Obstacle::OlderRules if setting == Setting::Stock => (
            Name::OlderRules,
            ", because the campaign has the rules of an earlier release. Use restock or reduce",
        ),
        Obstacle::OlderRules => {
            (Name::OlderRules, ", because the campaign has the rules of an earlier release")
        }
        Obstacle::Granted => (
            Name::Granted,
            ", because it would affect coupons that staff have granted before the opening. Set the quantity of a day or \
             a store instead, or wait for the opening",
        ),
        Obstacle::WinsMayBeMissing => (Name::WinsMayBeMissing, ", because a restore may have lost wins"),
        Obstacle::Claimed => (
            Name::Claimed,
            &format!(
                " after the first win, draw entry or waitlist place. {}",
                advice(setting, campaign.spec())
            ),
        ),
        Obstacle::OnlyMore => {
            (Name::OnlyMore, &format!(" after the first win. {}", allowed_direction(setting)))
        }
        Obstacle::Taken(taken) => (Name::Taken, &format!(", because {}", describe_taken(setting, taken))),
    };

    let problem = match obstacle.verdict() {
        Verdict::Conflict => Problem::new(ProblemType::TooLate),
        verdict => Problem::verdict(verdict),
    };
    let field = setting.name();
    problem.detail(format!("{field} cannot change like this{why}")).field(field).with(|members| {
        members.obstacle = Some(name);
        members.taken = if let Obstacle::Taken(taken) = obstacle { Some(taken) } else { None };
    })
}

/// Adds how coupons can become valid for longer, if the problem is about their expiry and they keep its kind.
pub(crate) fn with_expiry_advice(problem: Problem, change: &SpecChange, campaign: &Campaign) -> Problem {
    let spec = campaign.spec();
    let settings = expiry_settings(spec);
    let expires = spec.valid_for_round || !settings.is_empty();
    if !expires || campaign.mutability(Setting::ValidUntil, now()) != Mutability::OnlyMore {
        return problem;
    }

    problem.with(|members| {
        let field = members.field.as_deref().and_then(Setting::parse);
        if let Some(detail) = &mut members.detail
            && field.is_some_and(|field| changes_expiry(field, change, spec))
        {
            *detail = format!("{detail}. {}", expiry_advice(&settings));
            members.extend_with = Some(settings.iter().map(|setting| setting.name().into()).collect());
        }
    })
}

/// The settings that end the coupons, and that can be raised. Coupons that expire with their round have none.
fn expiry_settings(spec: &CampaignSpec) -> Vec<Setting> {
    let settings = [
        (Setting::ValidDays, spec.validity.days > 0),
        (Setting::ValidUntil, spec.validity.until != Timestamp::NEVER),
        (Setting::ChoiceTimes, !spec.valid_for_round && expiries_of_values(spec).next().is_some()),
    ];
    settings.into_iter().filter_map(|(setting, is_set)| is_set.then_some(setting)).collect()
}

fn expiries_of_values(spec: &CampaignSpec) -> impl Iterator<Item = Timestamp> {
    spec.allotment.timed_values().map(|(_, _, times)| times.valid_until).filter(|at| *at != Timestamp::NEVER)
}

fn changes_expiry(field: Setting, change: &SpecChange, spec: &CampaignSpec) -> bool {
    match field {
        Setting::ValidDays | Setting::ValidUntil | Setting::ValidZone | Setting::ValidForRound => true,
        Setting::ChoiceTimes => change
            .apply_unchecked(spec)
            .is_ok_and(|changed| expiries_of_values(&changed).ne(expiries_of_values(spec))),
        _ => false,
    }
}

fn expiry_advice(settings: &[Setting]) -> String {
    if settings.is_empty() {
        return "These coupons expire with their round, and no other expiry can replace that. \
                For another expiry, create a new campaign"
            .into();
    }

    let names = Vec::from_iter(settings.iter().map(|setting| match setting {
        Setting::ChoiceTimes => "each valid_until in choice_times",
        other => other.name(),
    }));
    format!("To extend the coupons, raise {}, and add no other expiry", names.join(" and "))
}

fn advice_after_end(campaign: &Campaign) -> String {
    let can_change = |setting: &&Setting| {
        !matches!(campaign.mutability(**setting, now()), Mutability::NotNow(_) | Mutability::Never)
    };
    if can_change(&&Setting::ClosesAt) {
        return "Extend it in the same request".into();
    }
    let names = Vec::from_iter(Setting::ALL.iter().filter(can_change).map(|setting| setting.name()));
    format!("Only these can still change: {}", names.join(", "))
}

fn describe_taken(setting: Setting, taken: u64) -> String {
    match setting {
        Setting::ClaimAgainAfterCancel => "somebody has claimed again, and would exceed a limit".into(),
        Setting::Limits => format!("existing wins take {taken} from a max that would be lower"),
        _ => format!("existing claims take {taken}. Set it to at least {taken}, or cancel some first"),
    }
}

fn allowed_direction(setting: Setting) -> &'static str {
    match setting {
        Setting::Data => "It can only get more fields, because coupons carry it",
        Setting::ClaimAgainAfterCancel | Setting::ServiceConfirms => "It can only be turned on",
        Setting::ValidUntil | Setting::ValidDays => {
            "Coupons can only become valid for longer, and the earliest of their expiries counts"
        }
        _ => "It can only grow",
    }
}

/// Returns the advice for a setting that cannot change because customers have claimed already. It says what
/// is still possible, or why nothing is.
fn advice(setting: Setting, spec: &CampaignSpec) -> &'static str {
    match setting {
        Setting::OpensAt | Setting::Draft => {
            "To stop or postpone claims, pause the campaign. A pause can have an end"
        }
        Setting::ClosesAt => {
            "A round would reopen after its start, and people would miss its draw. Move the rounds too"
        }
        Setting::DrawSeconds | Setting::DrawBeacon | Setting::MaxQuantity if spec.draw_seconds > 0 => {
            "The proof of the draw depends on it"
        }
        Setting::Rounds | Setting::Choices | Setting::Limits | Setting::MaxQuantity
            if spec.allotment.is_plain() =>
        {
            "Dibs has kept no round, choice, fact or quantity for the earlier claims"
        }
        Setting::Choices => {
            "Each choice stays, and so does a value that somebody has claimed. To stop it, close that part"
        }
        Setting::Require => "If limits or choice_times use a fact, keep each of its values that has claims",
        Setting::Rounds => {
            "A round that is over or has claims keeps its start, and cannot get shorter. With a draw, it cannot change at all. \
             All rounds share open_seconds, so to end one early, close that part. \
             A period keeps its length, so list the first round of each period to change later ones. \
             A round that was stopped keeps its number. So does one with its own quantity, unless the rounds are daily"
        }
        Setting::Limits => "Each limit and its keys stay. If its max cannot fall, use reduce",
        Setting::ChoiceTimes => {
            "A value that somebody has claimed keeps its opening, and can only become valid for longer. Send the times of all \
             values, because a change replaces them"
        }
        _ if setting.is_of_intake() => {
            "Send the invalid records again with dibs dead-letter replay --transform, and then correct the producer. In a new \
             campaign, the winners could win again"
        }
        _ => "Those claims keep their terms, and Dibs has one value for the whole campaign",
    }
}

/// The response to a `create` for a campaign that exists with another definition.
pub(crate) fn conflict(wanted: &CampaignSpec, existing: &CampaignSpec) -> Problem {
    let wanted = wanted.values();
    let existing = existing.values();
    let different = Setting::ALL.iter().filter(|setting| wanted.get(setting) != existing.get(setting));
    let names: Vec<&str> = different.map(|setting| setting.name()).collect();
    Problem::verdict(Verdict::Conflict)
        .detail(format!("it differs in {}. Change it, or choose another id", names.join(", ")))
        .field(names.first().copied().unwrap_or("id"))
}
