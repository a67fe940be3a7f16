//! The user's answers to the doubts about a file.

use super::{
    doubt::{NAMES, Reason},
    unclear::Unclear,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Keep,
    Drop,
}

/// What the user wants done with doubtful rows. An answer without a line holds for all doubts of its reason.
#[derive(Clone, Debug, Default)]
pub struct Answers(Vec<(Reason, Option<usize>, Answer)>);

impl Answers {
    /// Reads two lists of [names](super::Doubt::name), which are separated by commas.
    ///
    /// # Errors
    ///
    /// If a name is unknown or in both lists, or if its rows cannot be kept.
    pub fn parse(keep: &str, drop: &str) -> Result<Answers, Unclear> {
        let mut answers = Answers::default();
        for (names, answer) in [(keep, Answer::Keep), (drop, Answer::Drop)] {
            for name in names.split(',').map(str::trim).filter(|name| !name.is_empty()) {
                let (reason, line) = parse_name(name).ok_or_else(|| unknown(name))?;
                if answer == Answer::Keep && !reason.can_keep() {
                    return Err(wrong(format!(
                        "the rows of {name} have no codes to keep. Use --drop {name}"
                    )));
                }
                match answers.find(reason, line) {
                    None => answers.0.push((reason, line, answer)),
                    Some(earlier) if earlier == answer => {}
                    Some(_) => return Err(wrong(format!("{name} cannot be both kept and dropped"))),
                }
            }
        }
        Ok(answers)
    }

    /// The list of names that keeps each valid code.
    pub fn names_to_keep_all() -> String {
        let names = NAMES.iter().filter(|(reason, _)| reason.can_keep()).map(|(_, name)| *name);
        Vec::from_iter(names).join(",")
    }

    /// Keeps the rows that only differ from the rest, unless there is another answer. For a removal, because
    /// such a row may be the very one that was imported by mistake.
    #[must_use]
    pub fn or_keep_odd_rows(self) -> Answers {
        self.or(|reason| (reason.stands_out() || reason == Reason::Duplicate).then_some(Answer::Keep))
    }

    /// Keeps each valid code and drops the rows without a cell for one, unless there is another answer.
    #[must_use]
    pub fn or_keep_all(self) -> Answers {
        self.or(|reason| match reason {
            Reason::EmptyCell | Reason::OpenQuote => Some(Answer::Drop),
            _ => reason.can_keep().then_some(Answer::Keep),
        })
    }

    /// The first answer counts, so these come last.
    fn or(mut self, default: impl Fn(Reason) -> Option<Answer>) -> Answers {
        self.0.extend(NAMES.iter().filter_map(|(reason, _)| Some((*reason, None, default(*reason)?))));
        self
    }

    /// The answer to the doubt that begins at this line.
    pub(super) fn to(&self, reason: Reason, line: usize) -> Option<Answer> {
        self.find(reason, Some(line)).or_else(|| self.find(reason, None))
    }

    fn find(&self, reason: Reason, line: Option<usize>) -> Option<Answer> {
        self.0.iter().find(|answer| (answer.0, answer.1) == (reason, line)).map(|answer| answer.2)
    }

    /// Rejects an answer for a line at which no such doubt begins. It was meant for another file.
    pub(super) fn check_lines(&self, is_doubt: impl Fn(Reason, usize) -> bool) -> Result<(), Unclear> {
        for (reason, line, _) in &self.0 {
            if let Some(line) = *line
                && !is_doubt(*reason, line)
            {
                return Err(wrong(format!(
                    "the file has no doubt {}:{line}. Remove that answer",
                    reason.name()
                )));
            }
        }
        Ok(())
    }
}

fn parse_name(name: &str) -> Option<(Reason, Option<usize>)> {
    let reason = |name: &str| NAMES.iter().find(|(_, own)| *own == name).map(|(reason, _)| *reason);
    match name.split_once(':') {
        Some((name, line)) => Some((reason(name).filter(|own| own.stands_out())?, Some(line.parse().ok()?))),
        None => Some((reason(name)?, None)),
    }
}

fn unknown(name: &str) -> Unclear {
    let names = NAMES.map(|(_, name)| name).join(", ");
    wrong(format!("there is no doubt {name:?}. Use the name that the question shows, or one of {names}"))
}

fn wrong(why: String) -> Unclear {
    Unclear::new("answer", why)
}
