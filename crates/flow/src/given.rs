//! A choice or facts, as a caller has written them.

use std::{borrow::Cow, fmt};

use dibs_model::{Text, allotment::text_of};
use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, SeqAccess, Visitor, value::SeqAccessDeserializer},
};
use serde_json::Value;

/// A JSON value that borrows its texts. An object of texts needs one allocation, where a [`Value`] needs two for each member.
#[derive(Debug)]
pub enum Given<'a> {
    /// A string.
    Text(Cow<'a, str>),
    /// The members, in the order of their names. No name is there twice.
    Object(Vec<(Cow<'a, str>, Given<'a>)>),
    /// The items of an array.
    List(Vec<Given<'a>>),
    /// Null, a flag or a number.
    Other(Value),
}

impl<'a> Given<'a> {
    fn object(mut members: Vec<(Cow<'a, str>, Given<'a>)>) -> Given<'a> {
        members.sort_by(|a, b| a.0.cmp(&b.0));
        Given::Object(members)
    }

    /// The members of an object.
    pub fn members(&self) -> Option<&[(Cow<'a, str>, Given<'a>)]> {
        if let Given::Object(members) = self { Some(members) } else { None }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Given<'a>> {
        self.members()?.iter().find(|(own, _)| own == name).map(|(_, value)| value)
    }

    /// A string, a whole number or a flag as a text.
    pub(crate) fn text(&self) -> Option<Cow<'_, str>> {
        match self {
            Given::Text(text) => Some(Cow::Borrowed(text)),
            Given::Object(_) | Given::List(_) => None,
            Given::Other(value) => text_of(value),
        }
    }

    /// Copies the texts.
    pub fn into_owned(self) -> Given<'static> {
        self.to_value().into_owned().into()
    }

    pub(crate) fn to_value(&self) -> Cow<'_, Value> {
        match self {
            Given::Text(text) => Cow::Owned(text.as_ref().into()),
            Given::Object(members) => Cow::Owned(
                members.iter().map(|(name, value)| (name.as_ref(), value.to_value().into_owned())).collect(),
            ),
            Given::List(items) => Cow::Owned(items.iter().map(|item| item.to_value().into_owned()).collect()),
            Given::Other(value) => Cow::Borrowed(value),
        }
    }
}

impl From<Value> for Given<'_> {
    fn from(value: Value) -> Self {
        match value {
            Value::String(text) => Given::Text(text.into()),
            Value::Object(members) => {
                Given::object(members.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
            }
            Value::Array(items) => Given::List(items.into_iter().map(Given::from).collect()),
            other => Given::Other(other),
        }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Given<'a> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Given<'a>, D::Error> {
        from.deserialize_any(GivenVisitor)
    }
}

struct GivenVisitor;

impl<'de> Visitor<'de> for GivenVisitor {
    type Value = Given<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Given<'de>, E> {
        Ok(Given::Text(text.into()))
    }

    fn visit_str<E>(self, text: &str) -> Result<Given<'de>, E> {
        Ok(Given::Text(text.to_owned().into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Given<'de>, A::Error> {
        let mut members = Vec::with_capacity(2);
        while let Some((Text(name), value)) = map.next_entry()? {
            members.push((name, value));
        }
        let object = Given::object(members);
        match object.members().unwrap_or_default().windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(pair) => Err(Error::custom(format_args!("duplicate field `{:.64}`", pair[0].0))),
            None => Ok(object),
        }
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Given<'de>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items)).map(Given::List)
    }

    fn visit_unit<E>(self) -> Result<Given<'de>, E> {
        Ok(Given::Other(Value::Null))
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Given<'de>, E> {
        Ok(Given::Other(flag.into()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Given<'de>, E> {
        Ok(Given::Other(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Given<'de>, E> {
        Ok(Given::Other(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Given<'de>, E> {
        Ok(Given::Other(number.into()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::{
        collection::{btree_map, vec},
        prelude::*,
    };

    use super::*;

    const STRING: &str = r#""(a|b|가|\\u0061|\\n)?""#;

    /// JSON with escapes.
    fn json() -> impl Strategy<Value = String> {
        let scalar = prop_oneof![STRING, r"null|true|false|-?[1-9][0-9]{0,21}(\.[05])?"];
        scalar.prop_recursive(3, 30, 5, |inner| {
            let members = btree_map(r#""(\\u0061|b|가|\\n)?""#, inner.clone(), 0..4)
                .prop_map(|all| Vec::from_iter(all.iter().map(|(name, value)| format!("{name}:{value}"))));
            prop_oneof![
                vec(inner, 0..3).prop_map(|items| format!("[{}]", items.join(","))),
                members.prop_map(|members| format!("{{{}}}", members.join(","))),
            ]
        })
    }

    proptest! {
        #[test]
        fn given_json_reads_like_a_value(json in json()) {
            let value: Value = serde_json::from_str(&json).unwrap();
            let read = || serde_json::from_str::<Given<'_>>(&json).unwrap();
            for given in [read(), read().into_owned()] {
                prop_assert_eq!(given.to_value(), Cow::Borrowed(&value));
                prop_assert_eq!(given.text(), text_of(&value));
                prop_assert_eq!(given.get("a").map(Given::to_value), value.get("a").map(Cow::Borrowed));
            }
        }
    }
}
