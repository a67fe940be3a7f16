//! What the latest `apply` of a campaign asked for, or else its creation.
//!
//! A shop applies its file at every deployment, and that must not undo what staff have changed. The campaign
//! cannot tell an unchanged file from an edited one, so a record in the settings does.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use dibs_api::{rounds::RoundsSetting, settings::json_of};
use dibs_decide::Campaign;
use dibs_model::{
    CampaignId, CampaignSpec, Offset, Rule, Setting,
    campaign::{SettingValues, Value},
};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::{wire::problem::Problem, write::Write};

/// A digest of each setting that has a value, by name, and of each field of daily rounds.
pub(super) struct PreviousApply(BTreeMap<String, String>);

/// This is a stored format.
#[derive(Serialize, Deserialize)]
struct Stored {
    /// Offset of the campaign's `create`. An earlier release leaves this behind when it deletes a draft.
    created: Offset,
    /// 0.7.0 has stored no digests for a creation, and none of `stock` and `draft`.
    #[serde(default)]
    file: BTreeMap<String, String>,
    #[serde(default, skip_serializing)]
    stock: Option<u64>,
}

impl PreviousApply {
    pub(super) fn of(spec: &CampaignSpec) -> PreviousApply {
        let digests = spec
            .values()
            .into_iter()
            .map(|(setting, value)| (setting.name().into(), digest_of(setting, value)));
        let rounds = RoundsSetting::find(&spec.values()).and_then(|rounds| rounds.daily_fields());
        let of_rounds = rounds
            .into_iter()
            .flatten()
            .map(|(field, json)| (format!("rounds.{field}"), digest_of_json(&json)));
        PreviousApply(digests.chain(of_rounds).collect())
    }

    /// `file` is that of the present `apply`.
    pub(super) fn read(write: &Write, id: &str, file: &CampaignSpec) -> Result<PreviousApply, Problem> {
        let (created, first) = write.campaign(id, |campaign| {
            // Releases before 0.7.0 stored no `apply`, so the definition's stock may be from this file.
            let is_applied =
                campaign.spec().stock == file.stock && !campaign.spec().has(Rule::BeginsUpgraded);
            let first = campaign.first_spec().clone();
            (campaign.created(), if is_applied { CampaignSpec { stock: file.stock, ..first } } else { first })
        })?;
        let json = write.app.flow.settings().shared_value(&storage_key(id));
        let stored = json.and_then(|json| serde_json::from_str::<Stored>(&json).ok());

        let stored = stored.filter(|stored| stored.created == created && !stored.file.is_empty());
        let Some(Stored { mut file, stock, .. }) = stored else { return Ok(PreviousApply::of(&first)) };
        file.extend(
            stock
                .map(|stock| (Setting::Stock.name().into(), digest_of(Setting::Stock, Value::Number(stock)))),
        );
        Ok(PreviousApply(file))
    }

    /// Whether it had the value that a setting has in `values`, or lacked it too.
    pub(super) fn has(&self, setting: Setting, values: &SettingValues) -> bool {
        self.0.get(setting.name())
            == values.get(&setting).map(|value| digest_of(setting, value.clone())).as_ref()
    }

    /// The same for a field of daily rounds.
    pub(super) fn has_in_rounds(&self, field: &str, json: Option<&Json>) -> bool {
        self.0.get(&format!("rounds.{field}")) == json.map(digest_of_json).as_ref()
    }

    pub(super) async fn remember(self, write: &Write, id: &CampaignId) -> Result<(), Problem> {
        let stored =
            Stored { created: write.campaign(id.as_str(), Campaign::created)?, file: self.0, stock: None };
        let json = serde_json::to_string(&stored).expect("it has only plain values");
        let name = storage_key(id.as_str());
        write.app.with_settings(move |settings| settings.set_shared_value(&name, Some(&json))).await
    }

    pub(super) async fn forget(write: &Write, id: &CampaignId) -> Result<(), Problem> {
        let name = storage_key(id.as_str());
        write.app.with_settings(move |settings| settings.set_shared_value(&name, None)).await
    }
}

fn digest_of(setting: Setting, value: Value) -> String {
    digest_of_json(&json_of(setting, value))
}

fn digest_of_json(json: &Json) -> String {
    HEXLOWER.encode(&digest(&SHA256, json.to_string().as_bytes()).as_ref()[..8])
}

fn storage_key(id: &str) -> String {
    format!("applied-stock/{id}")
}
