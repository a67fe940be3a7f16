//! The URL of a side.

use crate::zone::Zone;

/// An address with parameters.
pub(crate) struct Url<'a> {
    pub(crate) address: &'a str,
    parameters: Vec<(&'a str, &'a str)>,
}

impl<'a> Url<'a> {
    pub(crate) fn new(text: &'a str) -> Url<'a> {
        let (address, parameters) = dibs_sql::split_parameters(text);
        Url { address, parameters }
    }

    /// Takes out the value of a parameter.
    pub(crate) fn take(&mut self, name: &str) -> Option<String> {
        let index = self.parameters.iter().position(|(other, _)| *other == name)?;
        Some(self.parameters.remove(index).1.to_owned())
    }

    /// Like [`Url::take`]. The error shows the form of the URL.
    pub(crate) fn require(&mut self, name: &str, form: &str) -> Result<String, String> {
        self.take(name).filter(|value| !value.is_empty()).ok_or_else(|| format!("{name} is missing: {form}"))
    }

    /// Takes out the names of the key's columns.
    pub(crate) fn key(&mut self) -> Result<Option<Vec<String>>, String> {
        let Some(list) = self.take("key") else { return Ok(None) };
        let names: Vec<String> = list.split(',').map(|name| name.trim().to_owned()).collect();
        let is_invalid = |(index, name): (usize, &String)| name.is_empty() || names[..index].contains(name);
        if self.take("key").is_some() || names.iter().enumerate().any(is_invalid) {
            return Err(
                "key needs one list that names each column once, such as key=member_id,policy_id".to_owned()
            );
        }
        Ok(Some(names))
    }

    /// Like [`Url::key`]. The error shows the form of the URL.
    pub(crate) fn require_key(&mut self, form: &str) -> Result<Vec<String>, String> {
        self.key()?.ok_or_else(|| format!("key is missing: {form}"))
    }

    /// Takes out the zone of times that have none.
    pub(crate) fn zone(&mut self) -> Result<Option<Zone>, String> {
        self.take("zone").map(|name| name.parse()).transpose()
    }

    /// The address with the parameters that nobody has taken.
    pub(crate) fn rest(&self) -> String {
        let parameters: Vec<String> =
            self.parameters.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let mark = if parameters.is_empty() { "" } else { "?" };
        [self.address, mark, &parameters.join("&")].concat()
    }

    /// Rejects unknown parameters.
    pub(crate) fn finish(self) -> Result<(), String> {
        match self.parameters.first() {
            Some((name, _)) => Err(format!("{name} is not a parameter of {}", self.address)),
            None => Ok(()),
        }
    }
}
