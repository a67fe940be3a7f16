//! Keeps the latest file of each campaign among the settings that all nodes share.

use dibs_decide::Campaign;
use dibs_definition::{Definition, PreviousFile};
use dibs_model::CampaignId;

use crate::{wire::problem::Problem, write::Write};

/// A campaign that has had no `apply` since its creation has an empty record.
pub(super) async fn read(write: &Write, id: &CampaignId) -> Result<PreviousFile, Problem> {
    // Another node may have served the previous `apply`.
    write.app.flow.refresh_settings().await?;

    let created = write.campaign(id.as_str(), Campaign::created)?;
    let json = write.app.flow.settings().shared_value(&storage_key(id));
    let stored = json.and_then(|json| serde_json::from_str::<PreviousFile>(&json).ok());
    Ok(stored.filter(|stored| stored.created == created).unwrap_or_default())
}

pub(super) async fn remember(write: &Write, id: &CampaignId, file: &Definition) -> Result<(), Problem> {
    let record = PreviousFile::new(write.campaign(id.as_str(), Campaign::created)?, file);
    let json = serde_json::to_string(&record).expect("it has only plain values");
    let name = storage_key(id);
    write.app.with_settings(move |settings| settings.set_shared_value(&name, Some(&json))).await
}

pub(super) async fn forget(write: &Write, id: &CampaignId) -> Result<(), Problem> {
    let name = storage_key(id);
    write.app.with_settings(move |settings| settings.set_shared_value(&name, None)).await
}

fn storage_key(id: &CampaignId) -> String {
    format!("applied-stock/{id}")
}
