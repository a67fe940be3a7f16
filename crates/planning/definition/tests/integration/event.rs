//! One campaign in a log of its own, which takes definitions as the routes do.

use dibs_calendar::Time;
use dibs_decide::{Campaign, Record, State};
use dibs_definition::{
    Context, Definition, Difference, Edit, Invalid, PreviousFile, Stored, checks, compile, compile_creation,
    definition_of, merge_file, zone_of_rounds,
};
use dibs_model::{CampaignSpec, Command, Setting, SpecChange, Timestamp, Verdict, campaign};
use serde_json::{Value, json};

pub(crate) struct Event {
    state: State,
    pub(crate) now: Timestamp,
    /// The stored record of the previous file.
    pub(crate) previous: Value,
}

pub(crate) fn time(text: &str) -> Timestamp {
    Time::parse(text).unwrap()
}

fn context(now: Timestamp) -> Context<'static> {
    Context { id: "c", now, has_one_row_per_user: &|_| false }
}

fn read(mut definition: Value) -> Result<Definition, Invalid> {
    definition["id"] = "c".into();
    Ok(Definition::read(serde_json::from_value(definition).unwrap())?.1)
}

/// The spec of a `create`. `existing` is the campaign that has its id.
pub(crate) fn created(definition: Value, existing: Option<&Event>) -> Result<CampaignSpec, Invalid> {
    let stored = existing.map(Event::stored);
    let now = existing.map_or(time("2029-01-01T00:00:00Z"), |event| event.now);
    compile_creation(&read(definition)?, stored.as_ref(), context(now))
}

impl Event {
    pub(crate) fn new(definition: Value) -> Event {
        Event::of_spec(&created(definition, None).unwrap())
    }

    pub(crate) fn of_spec(spec: &CampaignSpec) -> Event {
        Event::of_record(&Command::Create(spec.clone().into()).to_json())
    }

    /// A campaign with these limits in its record, which has met no check of a new definition.
    pub(crate) fn of_earlier_release(definition: &Value, limits: &Value) -> Event {
        let spec =
            created(with(definition, &json!({"limits": [{"per": ["round"], "max": 1}]})), None).unwrap();
        let mut values = spec.values();
        values.insert(Setting::Limits, campaign::Value::json(limits));
        Event::of_spec(&CampaignSpec {
            written: spec.written,
            ..CampaignSpec::from_values(spec.rules, values).unwrap()
        })
    }

    pub(crate) fn of_record(create: &[u8]) -> Event {
        let mut event = Event {
            state: State::new(1),
            now: time("2029-01-01T00:00:00Z"),
            previous: json!({"created": 0}),
        };
        assert_eq!(event.append(create), Verdict::Created);
        event
    }

    pub(crate) fn append(&mut self, command: &[u8]) -> Verdict {
        let record = Record::new(self.state.next_offset(), self.now, b"c", command);
        self.state.apply_record(record, &mut Vec::new())
    }

    pub(crate) fn campaign(&self) -> &Campaign {
        self.state.at(0)
    }

    pub(crate) fn spec(&self) -> &CampaignSpec {
        self.campaign().spec()
    }

    pub(crate) fn stored(&self) -> Stored {
        Stored::new(self.campaign(), self.now)
    }

    pub(crate) fn definition(&self) -> Value {
        definition_of(&self.stored()).into_settings().map(|(setting, json)| (setting.name(), json)).collect()
    }

    /// The change that an edit gives, and the spec after it.
    pub(crate) fn check(&self, edit: Value) -> Result<(SpecChange, CampaignSpec), Invalid> {
        let edit = Edit::read(serde_json::from_value(edit).unwrap())?;
        let stored = self.stored();
        let spec = compile(&edit.apply_to(&stored), Some(&stored), context(self.now))?;
        let change = stored.change_to(&spec, &edit.named())?;

        let after = checks::check_change(&change, &stored.spec, self.now)?;
        checks::check_effect(&after, &stored.spec, self.now)?;
        Ok((change, after))
    }

    pub(crate) fn change(&mut self, edit: Value) {
        let (change, _) = self.check(edit).unwrap();
        self.send(change);
    }

    fn send(&mut self, change: SpecChange) {
        let change = change.upgrading(zone_of_rounds(self.spec()));
        assert_eq!(self.append(&Command::Change { change, key: "".into() }.to_json()), Verdict::Done);
    }

    /// Like [`Event::apply`], with the checks of the route. Returns whether they and the log accept the file.
    pub(crate) fn try_apply(&mut self, file: &Value) -> bool {
        let previous = serde_json::from_value(self.previous.clone()).unwrap();
        let merged = merge_file(&read(file.clone()).unwrap(), previous, &self.stored(), context(self.now));
        let is_valid = |change: SpecChange| {
            let after = checks::check_change(&change, self.spec(), self.now);
            after.and_then(|after| checks::check_effect(&after, self.spec(), self.now)).is_ok()
                && self
                    .campaign()
                    .check_change(&change.upgrading(zone_of_rounds(self.spec())), self.now)
                    .is_ok()
        };
        merged.is_ok_and(|merged| merged.change.is_none_or(is_valid)) && self.apply(file).is_ok()
    }

    /// Returns the names of the settings that change, and of those that stay different from the file.
    pub(crate) fn apply(&mut self, file: &Value) -> Result<[String; 2], Invalid> {
        let file = read(file.clone())?;
        let previous = serde_json::from_value(self.previous.clone()).unwrap();
        let merged = merge_file(&file, previous, &self.stored(), context(self.now))?;

        let changed = Vec::from_iter(
            merged.change.iter().flat_map(|change| change.values().keys()).map(|setting| setting.name()),
        );
        let kept = Vec::from_iter(merged.kept.iter().map(|Difference { field, .. }| field.as_str()));
        let names = [changed.join(" "), kept.join(" ")];
        if let Some(change) = merged.change {
            self.send(change);
        }
        self.previous = json!(PreviousFile::new(0, &file));
        Ok(names)
    }
}

/// An object with more fields. `null` removes one.
pub(crate) fn with(object: &Value, more: &Value) -> Value {
    let mut fields = object.as_object().unwrap().clone();
    fields.extend(more.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    fields.into()
}
