//! Merges what a file has changed with what staff have changed, down to single values.

use std::collections::BTreeSet;

use dibs_model::Setting;
use serde_json::{Map, Value as Json, json};

use crate::Definition;

/// One value in three definitions. `None` where it is not written.
#[derive(Clone, Copy)]
struct Versions<'a> {
    previous: Option<&'a Json>,
    file: Option<&'a Json>,
    own: Option<&'a Json>,
}

/// How a value divides into single ones.
#[derive(Clone, Copy)]
enum Parts {
    /// It is a single value.
    None,
    /// An object, with the parts of each field. An absent one has no fields.
    Fields(fn(&str) -> Parts),
    /// A list whose items are independent, such as stores or holidays. An absent one has no items.
    Items,
    Rounds,
    Limits,
    /// A number, or an object of maximums.
    Max,
}

/// Gives the campaign's `own` definition what `file` has changed since the `previous` one. Where both have
/// changed a single value, the file wins.
pub(crate) fn merge(previous: &Definition, file: &Definition, own: &Definition) -> Definition {
    let mut merged = Definition::default();
    for &setting in Setting::ALL {
        let versions =
            Versions { previous: previous.get(setting), file: file.get(setting), own: own.get(setting) };
        merged.set(setting, versions.merge(parts_of(setting)));
    }
    merged
}

fn parts_of(setting: Setting) -> Parts {
    match setting {
        Setting::Rounds => Parts::Rounds,
        Setting::Limits => Parts::Limits,
        Setting::Labels => Parts::Items,
        Setting::Choices => Parts::Fields(|_| Parts::Items),
        Setting::Data | Setting::Require => Parts::Fields(|_| Parts::None),
        // By choice, by value, and by the name of the time.
        Setting::ChoiceTimes => Parts::Fields(|_| Parts::Fields(|_| Parts::Fields(|_| Parts::None))),
        _ => Parts::None,
    }
}

fn parts_of_rounds(field: &str) -> Parts {
    match field {
        "except" => Parts::Items,
        "periods" => Parts::Fields(|_| Parts::None),
        _ => Parts::None,
    }
}

/// What tells a limit from the others: its keys in any order, and whether it counts wins.
pub(crate) fn key_of_limit(limit: &Json) -> (BTreeSet<String>, bool) {
    let keys = limit["per"].as_array().into_iter().flatten().map(Json::to_string);
    (keys.collect(), limit["counts"] == "wins")
}

/// The field that tells which of the three kinds of schedule these rounds have.
pub(crate) fn kind_of_rounds(rounds: &Json) -> Option<&'static str> {
    ["daily", "every_seconds", "at"].into_iter().find(|field| rounds.get(field).is_some())
}

impl<'a> Versions<'a> {
    fn all(self) -> [Option<&'a Json>; 3] {
        [self.previous, self.file, self.own]
    }

    fn map(self, part: impl Fn(&'a Json) -> Option<&'a Json>) -> Versions<'a> {
        let [previous, file, own] = self.all().map(|version| version.and_then(&part));
        Versions { previous, file, own }
    }

    /// Whether all three are objects that agree in this respect.
    fn are_alike<T: PartialEq>(self, respect: impl Fn(&'a Json) -> T) -> bool {
        let [previous, file, own] =
            self.all().map(|version| version.filter(|json| json.is_object()).map(&respect));
        file.is_some() && previous == file && own == file
    }

    fn merge(self, parts: Parts) -> Option<Json> {
        if self.file == self.previous {
            return self.own.cloned();
        }
        if self.own == self.previous || self.own == self.file {
            return self.file.cloned();
        }

        let are_all = |is_of_type: fn(&Json) -> bool| self.all().into_iter().flatten().all(is_of_type);
        let merged = match parts {
            Parts::Fields(parts_of) if are_all(Json::is_object) => self.merge_fields(parts_of),
            Parts::Rounds if self.are_alike(kind_of_rounds) => self.merge_fields(parts_of_rounds),
            Parts::Max if self.are_alike(|max| max["by"].as_str()) => self.merge_fields(|_| Parts::Max),
            Parts::Items if are_all(Json::is_array) => self.merge_items(),
            Parts::Limits if are_all(Json::is_array) => self.merge_limits(),
            _ => return self.file.cloned(),
        };
        let is_empty = merged == json!({}) || merged == json!([]);
        if is_empty { None } else { Some(merged) }
    }

    fn merge_fields(self, parts_of: fn(&str) -> Parts) -> Json {
        let objects = [self.file, self.own].into_iter().flatten().filter_map(Json::as_object);
        let names = BTreeSet::from_iter(objects.flat_map(Map::keys));

        let mut merged = Map::new();
        for name in names {
            if let Some(json) = self.map(|object| object.get(name)).merge(parts_of(name)) {
                merged.insert(name.clone(), json);
            }
        }
        merged.into()
    }

    fn lists(self) -> [&'a [Json]; 3] {
        self.all().map(|version| version.and_then(Json::as_array).map_or(&[][..], Vec::as_slice))
    }

    /// Keeps the campaign's order, and appends the items that the file has added.
    fn merge_items(self) -> Json {
        // The editor sends the store 7 as "7".
        let name_of = |item: &Json| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
        let [_, file, own] = self.lists();
        let [in_previous, in_file, in_own] =
            self.lists().map(|list| BTreeSet::from_iter(list.iter().map(name_of)));

        let kept = own
            .iter()
            .filter(|item| in_file.contains(&name_of(item)) || !in_previous.contains(&name_of(item)));
        let added = file
            .iter()
            .filter(|item| !in_previous.contains(&name_of(item)) && !in_own.contains(&name_of(item)));
        kept.chain(added).cloned().collect()
    }

    /// Keeps the campaign's order too.
    fn merge_limits(self) -> Json {
        let [_, file, own] = self.lists();
        // A definition can have two limits with the same keys. The first pairs with the first.
        let mut places = Vec::new();
        for list in [own, file] {
            for (index, limit) in list.iter().enumerate() {
                let key = key_of_limit(limit);
                let earlier = list[..index].iter().filter(|other| key_of_limit(other) == key).count();
                if !places.contains(&(key.clone(), earlier)) {
                    places.push((key, earlier));
                }
            }
        }

        let mut merged = Vec::new();
        for (key, earlier) in places {
            let limit = self
                .map(|list| list.as_array()?.iter().filter(|limit| key_of_limit(limit) == key).nth(earlier));
            let parts = if limit.are_alike(|_| ()) { Parts::Fields(parts_of_limit) } else { Parts::None };
            merged.extend(limit.merge(parts));
        }
        merged.into()
    }
}

fn parts_of_limit(field: &str) -> Parts {
    if field == "max" { Parts::Max } else { Parts::None }
}
