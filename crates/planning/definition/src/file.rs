//! `apply`: gives a campaign what has changed in its file, and keeps what staff have changed.

use std::collections::BTreeMap;

use dibs_model::{CampaignSpec, Offset, Rule, Setting, SpecChange};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::{
    Context, Definition, Difference, Invalid, Stored, compile,
    compile::reword,
    definition_of,
    differences::{differences, keep_rounds_and_limits, single_values},
    json_of,
    merge::{kind_of_rounds, merge},
    older::{Digests, digest_of},
};

/// The latest file that was applied to a campaign. The campaign alone cannot tell an unchanged file from an
/// edited one. This is a stored format.
#[derive(Default, Serialize, Deserialize)]
pub struct PreviousFile {
    /// Offset of the campaign's `create`. An earlier release leaves its record behind when it deletes a
    /// draft.
    pub created: Offset,
    definition: Option<Map<String, Json>>,
    /// Up to 0.8.0, only digests were stored.
    #[serde(default, rename = "file", skip_serializing)]
    digests: BTreeMap<String, String>,
    /// 0.7.0 has stored the stock in place of its digest.
    #[serde(default, skip_serializing)]
    stock: Option<u64>,
}

impl PreviousFile {
    /// The record of a file that is applied now.
    pub fn new(created: Offset, file: &Definition) -> PreviousFile {
        PreviousFile { created, definition: Some(file.to_fields()), ..PreviousFile::default() }
    }

    /// The previous file, or else the creation. Also returns the campaign, in the words of that file.
    fn resolve(
        self,
        file: &Definition,
        stored: &Stored,
        context: Context<'_>,
    ) -> Result<(Definition, Stored), Invalid> {
        if let Some(fields) = self.definition {
            return Ok((Definition::of_fields(fields)?, stored.clone()));
        }
        let first = definition_of(&stored.at_creation());
        if self.digests.is_empty() && !stored.first.written.is_empty() {
            return Ok((first, stored.clone()));
        }

        let digests = self.into_digests(file, stored);
        let current = stored.spec.values();
        let reworded = reword(stored, file, |setting| digests.has_value(setting, &current), context);
        let previous = digests.rebuild_file([file, &definition_of(&reworded), &first], &current)?;
        Ok((previous, reworded))
    }

    fn into_digests(self, file: &Definition, stored: &Stored) -> Digests {
        if !self.digests.is_empty() {
            let stock = self.stock.map(|stock| (Setting::Stock.name().into(), digest_of(&stock.into())));
            return Digests(self.digests.into_iter().chain(stock).collect());
        }

        // Releases before 0.7.0 stored no `apply`, so the campaign's stock may be from this file.
        let stock = file.get(Setting::Stock).and_then(Json::as_u64);
        let is_applied = stored.spec.stock == stock && !stored.spec.has(Rule::BeginsUpgraded);
        let first = stored.first.clone();
        Digests::of(&if is_applied { CampaignSpec { stock, ..first } } else { first })
    }
}

/// What a file does to a campaign.
pub struct Merged {
    /// `None` if the campaign keeps its settings and its definition.
    pub change: Option<SpecChange>,
    /// The settings that stay as staff have left them, from the file's value to the campaign's.
    pub kept: Vec<Difference>,
    /// The single values that the file changes in the written rounds and limits.
    pub edits: Vec<Difference>,
    /// The single values of any setting that it changes, although staff had changed them too.
    pub replaced: Vec<String>,
}

/// Merges three definitions: the previous file, this file, and the campaign's.
pub fn merge_file(
    file: &Definition,
    previous: PreviousFile,
    stored: &Stored,
    context: Context<'_>,
) -> Result<Merged, Invalid> {
    let (previous, reworded) = previous.resolve(file, stored, context)?;
    let own = definition_of(&reworded);
    let mut merged = merge(&previous, file, &own);
    // A publication stays, as a pause does.
    if !stored.spec.draft {
        merged.set(Setting::Draft, None);
    }
    let spec = compile(&merged, Some(&reworded), context)?;

    let mut edits = differences(&own, &merged);
    let replaced = list_replaced(&previous, &own, &edits);
    keep_rounds_and_limits(&mut edits);

    let sets_total = file.get(Setting::Stock) != previous.get(Setting::Stock);
    let change = stored.change_to(&spec, if sets_total { &[Setting::Stock] } else { &[] })?;
    let mut after = stored.clone();
    after.spec.written.clone_from(&spec.written);
    let is_idle = change.values().is_empty() && definition_of(&after) == definition_of(stored);

    if !sets_total && merged.has(Setting::Stock) {
        merged.set(Setting::Stock, Some(stored.total.into()));
    }
    let kept = list_kept(file, &merged, &spec, context);
    Ok(Merged { change: (!is_idle).then_some(change), kept, edits, replaced })
}

/// The edits of a file that take the place of what staff have written. Lists of holidays and stores merge, so
/// an edit that only adds to one replaces nothing.
fn list_replaced(previous: &Definition, own: &Definition, edits: &[Difference]) -> Vec<String> {
    let mut names = Vec::new();
    for by_staff in differences(previous, own) {
        let Some(edit) = edits.iter().find(|edit| edit.field == by_staff.field) else { continue };
        let only_adds = edit
            .from
            .as_array()
            .zip(edit.to.as_array())
            .is_some_and(|(old, new)| old.iter().all(|item| new.contains(item)));
        if !only_adds {
            names.push(by_staff.field);
        }
    }
    names
}

/// Where the `merged` definition, which gives `spec`, does not do what the file says.
fn list_kept(
    file: &Definition,
    merged: &Definition,
    spec: &CampaignSpec,
    context: Context<'_>,
) -> Vec<Difference> {
    let mut kept = Vec::new();
    if file == merged {
        return kept;
    }
    let by_file = compile(file, None, context).map(|spec| spec.values()).unwrap_or_default();
    let values = spec.values();

    for &setting in Setting::ALL {
        let (in_file, own) = (file.get(setting), merged.get(setting));
        // Staff may have written what the file has as a default. "At once" holds for any past opening.
        let has_same_effect = match setting {
            Setting::Draft => true,
            Setting::Stock => false,
            Setting::OpensAt if in_file.is_none() && spec.has_begun(context.now) => true,
            _ => by_file.get(&setting) == values.get(&setting),
        };
        if single_values(file, setting) == single_values(merged, setting) || has_same_effect {
            continue;
        }

        if let (Setting::Rounds, Some(in_file), Some(own)) = (setting, in_file, own)
            && kind_of_rounds(in_file) == kind_of_rounds(own)
        {
            kept.extend(differences(file, merged).into_iter().filter(|one| one.field.starts_with("rounds.")));
            continue;
        }
        let [from, to] = [(in_file, &by_file), (own, &values)].map(|(written, values)| {
            let default = || values.get(&setting).map(|value| json_of(setting, value.clone()));
            written.cloned().or_else(default).unwrap_or_default()
        });
        kept.push(Difference { field: setting.name().into(), from, to });
    }
    kept
}
