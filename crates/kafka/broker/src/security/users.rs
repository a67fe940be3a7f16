//! Credentials of SASL users. PLAIN passwords come from the settings, SCRAM credentials from a file in the
//! data directory.

use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, MutexGuard, PoisonError},
};

use data_encoding::BASE64;
use dibs_log::folder::SCRAM_FILE;

use super::scram::{Credential, MAX_ITERATIONS, MIN_ITERATIONS, Scram};
use crate::data_folder::DataFolder;

/// SCRAM credentials, by user and mechanism.
type ScramCredentials = BTreeMap<(String, Scram), Credential>;

/// All users with SCRAM credentials.
#[derive(Debug)]
pub(crate) struct Users {
    scram: Mutex<ScramCredentials>,
}

impl Users {
    /// Loads the credentials from the data directory.
    pub(crate) fn open(data: &DataFolder) -> io::Result<Users> {
        Ok(Users { scram: Mutex::new(data.read_lines(SCRAM_FILE, parse_line)?) })
    }

    pub(crate) fn credential(&self, user: &str, scram: Scram) -> Option<Credential> {
        self.scram().get(&(user.to_owned(), scram)).cloned()
    }

    /// Lists the users with their SCRAM mechanisms and numbers of iterations.
    pub(crate) fn list(&self) -> BTreeMap<String, Vec<(Scram, i32)>> {
        let mut users: BTreeMap<String, Vec<(Scram, i32)>> = BTreeMap::new();
        for ((user, scram), credential) in &*self.scram() {
            users.entry(user.clone()).or_default().push((*scram, credential.iterations));
        }
        users
    }

    /// Sets or deletes (`None`) credentials durably, either all or none. Blocks on disk I/O.
    pub(crate) fn alter(
        &self,
        data: &DataFolder,
        changes: impl IntoIterator<Item = (String, Scram, Option<Credential>)>,
    ) -> io::Result<()> {
        let mut scram = self.scram();
        let mut next = scram.clone();
        for (user, mechanism, credential) in changes {
            match credential {
                Some(credential) => drop(next.insert((user, mechanism), credential)),
                None => drop(next.remove(&(user, mechanism))),
            }
        }
        data.write(SCRAM_FILE, next.iter().map(to_line).collect::<String>().as_bytes())?;
        *scram = next;
        Ok(())
    }

    fn scram(&self) -> MutexGuard<'_, ScramCredentials> {
        self.scram.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn to_line(((user, scram), c): (&(String, Scram), &Credential)) -> String {
    let [user, salt, stored, server] =
        [user.as_bytes(), &c.salt, &c.stored_key, &c.server_key].map(|b| BASE64.encode(b));
    format!("{user} {} {} {salt} {stored} {server}\n", scram.name(), c.iterations)
}

fn parse_line(line: &str) -> Option<((String, Scram), Credential)> {
    let mut words = line.split(' ');
    let bytes = |word: Option<&str>| BASE64.decode(word?.as_bytes()).ok();

    let user = String::from_utf8(bytes(words.next())?).ok()?;
    let scram = Scram::from_name(words.next()?)?;
    let iterations = words.next()?.parse().ok()?;
    let salt = bytes(words.next())?;
    let stored_key = bytes(words.next())?;
    let server_key = bytes(words.next())?;
    Some(((user, scram), Credential { salt, iterations, stored_key, server_key }))
}

/// PLAIN passwords by user name.
pub(crate) type Passwords = BTreeMap<String, String>;

/// Checks a PLAIN password.
pub(crate) fn has_password(known: &Passwords, user: &str, password: &str) -> bool {
    known.get(user).is_some_and(|known| equal_in_constant_time(known.as_bytes(), password.as_bytes()))
}

/// Compares two byte strings in constant time, so that the duration reveals nothing about a password.
fn equal_in_constant_time(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |d, (x, y)| d | (x ^ y)) == 0
}

/// Parses the users in a JAAS configuration of Kafka's PlainLoginModule, such as `user_alice="PASSWORD"`.
pub(crate) fn plain_users(jaas: &str) -> Result<Passwords, String> {
    let text = jaas.trim().trim_end_matches(';');
    let mut words = split_words(text)?.into_iter();
    let module = words.next().unwrap_or_default();
    if !module.ends_with("PlainLoginModule") {
        // The message leaves out the invalid input, which may be a password.
        return Err(
            "plain.sasl.jaas.config must begin with org.apache.kafka.common.security.plain.PlainLoginModule"
                .into(),
        );
    }
    let user = |word: String| {
        let (name, password) = word.strip_prefix("user_")?.split_once('=')?;
        Some((name.to_owned(), password.to_owned()))
    };
    Ok(words.filter_map(user).collect())
}

/// Splits text at white space outside of quotes, and removes the quotes.
fn split_words(text: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quoted = false;

    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '"' => quoted = !quoted,
            '\\' if quoted => word.extend(chars.next()),
            c if c.is_whitespace() && !quoted => words.push(std::mem::take(&mut word)),
            c => word.push(c),
        }
    }

    if quoted {
        return Err("plain.sasl.jaas.config has a quote without an end".into());
    }
    words.push(word);
    words.retain(|w| !w.is_empty());
    Ok(words)
}

/// Parses a SCRAM user in the format of Kafka's storage tool:
/// `SCRAM-SHA-256=[name=alice,password=secret,iterations=8192]`.
pub(crate) fn scram_user(text: &str, salt: Vec<u8>) -> Result<(String, Scram, Credential), String> {
    let example = "expected a user such as SCRAM-SHA-256=[name=alice,password=secret]";
    let (mechanism, rest) = text.split_once('=').ok_or(example)?;
    let scram =
        Scram::from_name(mechanism.trim()).ok_or("the mechanism must be SCRAM-SHA-256 or SCRAM-SHA-512")?;
    let fields = rest.trim().strip_circumfix('[', ']').ok_or(example)?;

    let mut name = None;
    let mut password = None;
    let mut iterations = MIN_ITERATIONS;
    for field in fields.split(',') {
        let (key, value) = field.split_once('=').ok_or(example)?;
        let value = value.trim_matches('"');
        match key.trim() {
            "name" => name = Some(value.to_owned()),
            "password" => password = Some(value.to_owned()),
            "iterations" => iterations = value.parse().map_err(|_| "iterations must be a number")?,
            other => return Err(format!("unknown field {other}; {example}")),
        }
    }

    if !(MIN_ITERATIONS..=MAX_ITERATIONS).contains(&iterations) {
        return Err(format!("iterations must be {MIN_ITERATIONS} to {MAX_ITERATIONS}"));
    }
    match (name, password) {
        (Some(name), Some(password)) if !name.is_empty() && !password.is_empty() => {
            Ok((name, scram, Credential::from_password(scram, &password, salt, iterations)))
        }
        _ => Err(example.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_users_are_parsed_from_jaas_options() {
        let jaas = "org.apache.kafka.common.security.plain.PlainLoginModule required\n username=\"admin\" \
                    password=\"x\" user_admin=\"a b\" user_kim=\"q\\\"=;\";";
        let users = plain_users(jaas).unwrap();
        assert_eq!(users.len(), 2);
        assert_eq!((&*users["admin"], &*users["kim"]), ("a b", "q\"=;"));
        assert!(plain_users("org.apache.kafka.common.security.scram.ScramLoginModule required;").is_err());
        assert!(plain_users("x.PlainLoginModule required user_a=\"b").is_err());
    }

    #[test]
    fn a_credential_survives_writing_and_parsing_a_line() {
        let (name, scram, credential) =
            scram_user("SCRAM-SHA-512=[name=kim lee,password=\"p\",iterations=4096]", b"salt".to_vec())
                .unwrap();
        assert_eq!((&*name, scram), ("kim lee", Scram::Sha512));
        let key = (name, scram);
        assert_eq!(parse_line(to_line((&key, &credential)).trim_end()), Some((key, credential)));
        for wrong in ["", "SCRAM-SHA-256", "PLAIN=[name=a,password=b]", "SCRAM-SHA-256=[name=a]"] {
            assert!(scram_user(wrong, Vec::new()).is_err(), "{wrong}");
        }
        assert!(scram_user("SCRAM-SHA-256=[name=a,password=b,iterations=100]", Vec::new()).is_err());
    }
}
