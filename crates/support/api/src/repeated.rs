//! Finds a name that a JSON object has twice. A parser would keep only one of the values.

use std::{collections::BTreeSet, fmt};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};

/// The first name that an object has twice, at any depth, after the names and indexes that lead to it:
/// `limits.0.max.gangnam`. `None` also for malformed JSON, which its reader reports.
pub fn find_repeated_name(json: &[u8]) -> Option<String> {
    serde_json::from_slice::<Repeated>(json).ok()?.0
}

/// The place of the first repeated name within a value.
struct Repeated(Option<String>);

impl<'de> Deserialize<'de> for Repeated {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Repeated, D::Error> {
        from.deserialize_any(Repeated(None))
    }
}

/// Implements the methods of [`Visitor`] for values that have no names.
macro_rules! without_names {
    ($($method:ident($($type:ty)?))+) => {
        $(fn $method<E>(self $(, _: $type)?) -> Result<Repeated, E> {
            Ok(self)
        })+
    };
}

impl<'de> Visitor<'de> for Repeated {
    type Value = Repeated;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    without_names!(visit_unit() visit_bool(bool) visit_i64(i64) visit_u64(u64) visit_f64(f64) visit_str(&str));

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Repeated, A::Error> {
        let mut index = 0;
        while let Some(Repeated(within)) = items.next_element()? {
            self.0 = self.0.or(within.map(|place| format!("{index}.{place}")));
            index += 1;
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Repeated, A::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, Repeated(within))) = fields.next_entry::<String, _>()? {
            if names.contains(&name) {
                self.0.get_or_insert(name);
            } else {
                self.0 = self.0.or(within.map(|place| format!("{name}.{place}")));
                names.insert(name);
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_name_is_found_at_any_depth_and_in_any_spelling() {
        for (json, place) in [
            (r#"{"a":1,"b":{"a":[{"a":null}]}}"#, None),
            (r#"{"a":1,"\u0061":1}"#, Some("a")),
            (r#"{"limits":[{},{"max":{"x":1.5,"y":true,"x":"2"}}]}"#, Some("limits.1.max.x")),
        ] {
            assert_eq!(find_repeated_name(json.as_bytes()).as_deref(), place, "{json}");
        }
    }
}
