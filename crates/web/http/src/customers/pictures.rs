//! Uploaded pictures, as files of the event page.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;

use crate::{App, wire::problem::Problem};

/// Maximum number of pictures in memory.
const KEPT: usize = 32;

/// The pictures that were read last. Everybody asks for the same one at an opening.
#[derive(Default)]
pub(crate) struct Pictures(Mutex<HashMap<String, Bytes>>);

impl Pictures {
    fn kept(&self) -> MutexGuard<'_, HashMap<String, Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) async fn read(app: &Arc<App>, id: &str) -> Result<Bytes, Problem> {
    if let Some(content) = app.pictures.kept().get(id) {
        return Ok(content.clone());
    }
    if !app.flow.settings().has_picture(id) {
        // Another node may have stored it a moment ago.
        app.flow.refresh_settings().await?;
    }
    let name = id.to_owned();
    let content = Bytes::from(
        app.with_settings(move |settings| settings.picture(&name))
            .await?
            .ok_or_else(Problem::no_such_route)?,
    );
    let mut kept = app.pictures.kept();
    if kept.len() >= KEPT {
        kept.clear();
    }
    kept.insert(id.to_owned(), content.clone());
    Ok(content)
}
