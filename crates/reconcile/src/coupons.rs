//! The coupons of a running Dibs server, computed from its log.

use std::fmt;

use serde_json::Value;

use crate::{
    ReconcileError,
    rows::{Each, member},
    url::Url,
};

/// Most coupons in a response.
const PAGE: usize = 1_000;

/// `http://HOST:PORT?campaign=ID`. Parameters: `campaign` (default: all campaigns) and `key` (default: `code`).
#[derive(Clone, Debug)]
pub(crate) struct Coupons {
    server: String,
    campaign: Option<String>,
    key: String,
}

impl fmt::Display for Coupons {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.campaign {
            Some(campaign) => write!(f, "coupons of {campaign} at {}", self.server),
            None => write!(f, "coupons at {}", self.server),
        }
    }
}

impl Coupons {
    pub(crate) fn new(mut url: Url<'_>) -> Result<Coupons, String> {
        let server = url.address.trim_end_matches('/').to_owned();
        let (campaign, key) = (url.take("campaign"), url.take("key"));
        url.finish()?;
        Ok(Coupons { server, campaign, key: key.unwrap_or_else(|| "code".to_owned()) })
    }

    /// `api_key` is the password of this side.
    pub(crate) fn connect(&self, api_key: Option<&str>) -> CouponSource {
        CouponSource { coupons: self.clone(), api_key: api_key.map(str::to_owned) }
    }
}

/// Reads coupons page by page.
pub(crate) struct CouponSource {
    coupons: Coupons,
    api_key: Option<String>,
}

impl CouponSource {
    pub(crate) async fn read(&mut self, columns: &[String], each: Each<'_>) -> Result<(), ReconcileError> {
        let campaigns = match &self.coupons.campaign {
            Some(campaign) => vec![campaign.clone()],
            None => self.campaigns().await?,
        };
        for campaign in campaigns {
            let path = format!("/v1/campaigns/{campaign}/coupons");
            let each = &mut |coupon: &Value| {
                let value = |name: &String| member(coupon, name).cloned().unwrap_or_default();
                each(value(&self.coupons.key), Some(columns.iter().map(value).collect()));
            };
            self.read_pages(&path, "coupons", each).await?;
        }
        Ok(())
    }

    async fn campaigns(&self) -> Result<Vec<String>, ReconcileError> {
        let mut ids = Vec::new();
        let each = &mut |campaign: &Value| ids.extend(campaign["id"].as_str().map(str::to_owned));
        self.read_pages("/v1/campaigns?all=true", "campaigns", each).await?;
        Ok(ids)
    }

    /// Passes all members of a list to `each`.
    async fn read_pages(
        &self,
        path: &str,
        list: &str,
        each: &mut (dyn FnMut(&Value) + Send),
    ) -> Result<(), ReconcileError> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let first = format!("{}{path}{separator}limit={PAGE}", self.coupons.server);
        let mut url = first.clone();
        loop {
            let page = self.get(url).await?;
            page[list].as_array().into_iter().flatten().for_each(&mut *each);
            let next = match &page["next"] {
                Value::String(id) => id.clone(),
                Value::Number(rank) => rank.to_string(),
                _ => return Ok(()),
            };
            url = format!("{first}&after={next}");
        }
    }

    async fn get(&self, url: String) -> Result<Value, ReconcileError> {
        let api_key = self.api_key.clone();
        let request = move || {
            let agent: ureq::Agent = ureq::Agent::config_builder().http_status_as_error(false).build().into();
            let mut request = agent.get(&url);
            if let Some(key) = api_key {
                request = request.header("authorization", format!("Bearer {key}"));
            }
            let mut response = request.call().map_err(|e| e.to_string())?;
            let status = response.status().as_u16();
            let body = response.body_mut().read_json::<Value>().map_err(|e| e.to_string())?;
            match status {
                200 => Ok(body),
                _ => {
                    Err(format!("{} ({status})", body["title"].as_str().unwrap_or("the request was refused")))
                }
            }
        };
        let answer = tokio::task::spawn_blocking(request).await.unwrap_or_else(|e| Err(e.to_string()));
        answer.map_err(|why| ReconcileError::Unreadable { side: self.coupons.to_string(), why })
    }
}
