//! One version of a definition, as its sagas use it.

use std::ops::Range;

use crate::{
    Definition,
    definition::COUPON_STEP,
    reply_rules::{DEFAULT_RULES, ReplyRules},
    stored::{Direction, Task},
};

/// How long the built-in step for the coupon may take, in ms.
const COUPON_TIMEOUT_MS: u64 = 30_000;
/// How often the built-in step is repeated in a definition of 0.9.0 or earlier.
const EARLIER_COUPON_RETRIES: u32 = 100;

/// A definition with what is computed from it.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) definition: Definition,
    pub(crate) stages: Vec<Range<u8>>,
    /// Two for each step, by direction.
    reply_rules: Vec<ReplyRules>,
    /// When the first version of the saga was defined, in ms.
    pub(crate) since: u64,
    /// The input of the first saga. Later inputs are similar, so they are compressed with it.
    pub(crate) dictionary: Vec<u8>,
}

impl Version {
    pub(crate) fn new(definition: Definition, since: u64, dictionary: Vec<u8>) -> Version {
        let reply_rules = definition.steps.iter().flat_map(|step| definition.reply_rules(step)).collect();
        Version { stages: definition.stages(), reply_rules, definition, since, dictionary }
    }

    /// Number of the built-in step, which follows the last one.
    pub(crate) fn coupon_step(&self) -> u8 {
        self.definition.steps.len() as u8
    }

    /// Name of a step.
    pub(crate) fn step_name(&self, step: u8) -> &str {
        self.definition.steps.get(usize::from(step)).map_or(COUPON_STEP, |step| &step.name)
    }

    /// Number of a step.
    pub(crate) fn step_number(&self, name: &str) -> Option<u8> {
        if name == COUPON_STEP {
            return Some(self.coupon_step());
        }
        self.definition.steps.iter().position(|step| &*step.name == name).map(|i| i as u8)
    }

    /// The topic of a command. `None` for the built-in step.
    pub(crate) fn topic(&self, task: Task) -> Option<&str> {
        let step = self.definition.steps.get(usize::from(task.step))?;
        match task.direction {
            Direction::Execute => Some(&step.command),
            Direction::Compensate => step.compensation_topic(),
        }
    }

    /// Whether a step neither has a compensation nor declares that it needs none.
    pub(crate) fn lacks_compensation(&self, step: u8) -> bool {
        self.definition.steps.get(usize::from(step)).is_some_and(|step| step.compensate.is_none())
    }

    /// How the service replies to a command. The built-in step has the default rules.
    pub(crate) fn reply_rules(&self, task: Task) -> &ReplyRules {
        self.reply_rules.get(task.index()).unwrap_or(&DEFAULT_RULES)
    }

    /// How long a reply may take, in ms.
    pub(crate) fn timeout(&self, task: Task) -> u64 {
        self.definition.steps.get(usize::from(task.step)).map_or(COUPON_TIMEOUT_MS, |step| step.timeout.ms())
    }

    /// Number of retries after which Dibs gives a command up. `None` if it never does.
    pub(crate) fn retries(&self, task: Task) -> Option<u32> {
        match self.definition.steps.get(usize::from(task.step)) {
            None if self.definition.waits_by_default => None,
            None => Some(EARLIER_COUPON_RETRIES),
            Some(step) if task.direction == Direction::Execute => step.retries,
            Some(step) => step.compensate_retries,
        }
    }
}
