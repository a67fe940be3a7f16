//! The file with the password of a database.

use std::path::Path;

use dibs_setting_file::read_secret;
use dibs_sql::Password;

/// Reads the password of a database, now and again for each new connection.
pub fn read_password(setting: &'static str, path: &Path) -> anyhow::Result<Password> {
    let first = read_secret(setting, path)?;
    // A pipe has its content only once.
    let file = path.is_file().then(|| path.to_owned());
    Ok(Password::rotating(move || {
        let text = file.as_ref().map_or_else(|| Ok(first.clone()), |file| read_secret(setting, file));
        Ok(text.map_err(|error| error.to_string())?.trim_end_matches(['\r', '\n']).to_owned())
    }))
}
