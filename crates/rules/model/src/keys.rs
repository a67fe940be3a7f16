//! Values by the names of their keys, such as `{"store":"gangnam"}`.

use alloc::{borrow::Cow, collections::BTreeMap, string::String, vec::Vec};
use core::{cmp::Ordering, fmt};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{MapAccess, Visitor},
};
use smallvec::SmallVec;

use crate::json::write_json_string;

/// Values in the order of their names. Each claim makes several of these, so all strings share one
/// allocation.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys {
    texts: String,
    /// Where each name and its value end in `texts`.
    ends: SmallVec<(u32, u32), 2>,
}

impl Keys {
    /// No values.
    pub const fn new() -> Keys {
        Keys { texts: String::new(), ends: SmallVec::new() }
    }

    /// Number of names.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether there is no name.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Names and their values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> + Clone {
        let mut start = 0;
        self.ends.iter().map(move |&(middle, end)| {
            let name = &self.texts[start..middle as usize];
            let value = &self.texts[middle as usize..end as usize];
            start = end as usize;
            (name, value)
        })
    }

    /// The names.
    pub fn names(&self) -> impl Iterator<Item = &str> + Clone {
        self.iter().map(|(name, _)| name)
    }

    /// The value of a name.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    /// Appends `before` and the JSON, unless there is no name.
    pub(crate) fn write_after(&self, before: &str, out: &mut Vec<u8>) {
        if self.is_empty() {
            return;
        }
        out.extend_from_slice(before.as_bytes());
        for (place, (name, value)) in self.iter().enumerate() {
            out.push(if place == 0 { b'{' } else { b',' });
            write_json_string(name, out);
            out.push(b':');
            write_json_string(value, out);
        }
        out.push(b'}');
    }

    /// Appends a pair. [`Keys::sorted`] must follow the last one.
    pub(crate) fn push(&mut self, name: &str, value: &str) {
        const USUAL_BYTES: usize = 48;
        if self.is_empty() {
            self.texts.reserve(USUAL_BYTES);
        }
        self.texts.push_str(name);
        self.texts.push_str(value);
        self.ends.push(((self.texts.len() - value.len()) as u32, self.texts.len() as u32));
    }

    /// Of a name that occurs twice, the last value counts.
    pub(crate) fn sorted(self) -> Keys {
        if self.names().is_sorted_by(|a, b| a < b) {
            return self;
        }
        let mut sorted = Keys::new();
        for (name, value) in BTreeMap::from_iter(self.iter()) {
            sorted.push(name, value);
        }
        sorted
    }
}

impl<N: AsRef<str>, V: AsRef<str>> FromIterator<(N, V)> for Keys {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Keys {
        let mut keys = Keys::new();
        for (name, value) in pairs {
            keys.push(name.as_ref(), value.as_ref());
        }
        keys.sorted()
    }
}

impl Ord for Keys {
    fn cmp(&self, other: &Keys) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

impl PartialOrd for Keys {
    fn partial_cmp(&self, other: &Keys) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Serialize for Keys {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for Keys {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Keys, D::Error> {
        from.deserialize_map(KeysVisitor)
    }
}

struct KeysVisitor;

/// A string that is borrowed unless it has escapes.
#[derive(Deserialize)]
pub struct Text<'a>(#[serde(borrow)] pub Cow<'a, str>);

impl<'de> Visitor<'de> for KeysVisitor {
    type Value = Keys;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Keys, A::Error> {
        let mut keys = Keys::new();
        while let Some((Text(name), Text(value))) = map.next_entry()? {
            keys.push(&name, &value);
        }
        Ok(keys.sorted())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pairs() -> impl Strategy<Value = Vec<(String, String)>> {
        proptest::collection::vec(("[ab가\"]{0,2}", "[ab\n]{0,2}"), 0..5)
    }

    proptest! {
        #[test]
        fn keys_behave_like_a_sorted_map(one in pairs(), other in pairs()) {
            let [map, other_map] = [&one, &other].map(|pairs| BTreeMap::from_iter(pairs.clone()));
            let [keys, other_keys] = [one, other].map(Keys::from_iter);
            let json = serde_json::to_string(&keys).unwrap();
            prop_assert_eq!(&json, &serde_json::to_string(&map).unwrap());
            prop_assert_eq!(&serde_json::from_str::<Keys>(&json).unwrap(), &keys);
            prop_assert_eq!(keys.get("a"), map.get("a").map(String::as_str));
            prop_assert_eq!((keys.cmp(&other_keys), keys == other_keys), (map.cmp(&other_map), map == other_map));
        }
    }
}
