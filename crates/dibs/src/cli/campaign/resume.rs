//! `dibs campaign resume`

use dibs_api::campaigns::Resume;

use crate::cli::{
    api_client::{ApiClient, ApiResponse, encode_segment},
    confirm::Confirm,
};

pub(super) fn run(
    api: &ApiClient,
    id: &str,
    missing_wins: Option<u64>,
    confirm: &Confirm,
) -> anyhow::Result<ApiResponse> {
    let path = format!("/v1/campaigns/{}", encode_segment(id));
    if missing_wins.is_some() {
        let campaign = api.get(&path)?.body;
        if campaign["grants_paused"] != true {
            eprintln!("{}.", Resume::WARNING);
        } else if campaign["imported_codes"] == true {
            eprintln!(
                "This removes the unused imported codes, because a lost grant may have one. Import new codes afterwards."
            );
        }
        confirm.ask(|| Ok(format!("Resume {id} now?")))?;
    }
    let resumed =
        api.post(&format!("{path}/resume"), None, &Resume { missing_wins: missing_wins.map(Into::into) })?;
    if resumed.body["grants_paused"] == true {
        eprintln!(
            "Grants are still paused since a restore. To allow them, add --missing-wins N with the number of lost units."
        );
    }
    Ok(resumed)
}
