//! Tests without writing whether the shop's table accepts coupons.

use std::ops::Range;

use dibs_sql::{Connection, SqlError, TextRow, into_texts};

use super::{Core, QUERY_LIMIT, tables::quoted};
use crate::{
    coupon_table::{CouponTable, TableLayout, catalog_query, constraints_query},
    error::OpenError,
    rows::Coupon,
};

impl Core {
    /// Checks the settings against the table, as [`CouponTable::admit`] describes. After an error, close the
    /// connection.
    pub(super) async fn open_table(
        &self,
        db: &mut Connection,
        settings: &CouponTable,
    ) -> Result<TableLayout, OpenError> {
        let known = db.query_texts(&settings.known_query(&quoted(&self.url, "progress"))).await;
        let is_known = !known.map_err(|error| self.open_error(error.into()))?.is_empty();
        settings.admit(self.inspect(db, settings, None).await, is_known, self.url.to_string().into())
    }

    /// See [`crate::AnyLedger::inspect_table`].
    pub(super) async fn inspect_table(&self, coupon: &Coupon) -> Result<bool, OpenError> {
        let settings = self.settings.as_ref().expect("only called with a coupon table");
        let mut session = self.session().await.map_err(|error| self.open_error(error))?;
        let (_, problem) = self.inspect(&mut session, settings, Some(coupon)).await?;
        session.release();
        problem.map_or(Ok(true), |problem| Err(settings.misfit(problem)))
    }

    /// Reads the table's layout, and tests whether the table accepts each state of a coupon. `coupon` adds
    /// the values of one campaign to the test.
    ///
    /// Returns the layout, and the first problem that the test has found.
    async fn inspect(
        &self,
        db: &mut Connection,
        settings: &CouponTable,
        coupon: Option<&Coupon>,
    ) -> Result<(TableLayout, Option<String>), OpenError> {
        let dialect = db.dialect();
        let mut script = dialect.begin();
        script.extend(db.settings_of(self.shop(QUERY_LIMIT)));
        script.extend(["SAVEPOINT question".to_owned(), catalog_query(settings, dialect)]);
        // MySQL shows a table only to a user with a privilege on all of it, so this may fail.
        script.push(constraints_query(settings, dialect));
        let last = script.len() - 1;
        let read = run_with_questions(db, &script, last..last + 1).await;
        let mut results = read.map_err(|failure| self.open_error(failure.error.into()))?;

        let constraints = results.pop().unwrap_or_default();
        let layout = TableLayout::new(settings, dialect, results.pop().unwrap_or_default())?;

        // The probes are statements that affect no row. They are rolled back all the same, because they still
        // fire statement-level triggers. A question is a query that returns a row if the table has a problem.
        let probes = layout.probes();
        let questions = layout.questions(&constraints, coupon);
        let mut script = Vec::from_iter(probes.iter().map(|(probe, _)| probe.clone()));
        script.extend(questions.iter().map(|question| question.query.clone()));
        let asked = probes.len()..script.len();
        script.extend(db.own_settings().into_iter().chain(["ROLLBACK".to_owned()]));

        let results =
            run_with_questions(db, &script, asked.clone()).await.map_err(|Failure { index, error }| {
                match probes.get(index) {
                    Some((_, column)) => layout.probe_error(self.url.to_string().into(), *column, error),
                    None => self.open_error(error.into()),
                }
            })?;
        let refusal = questions.into_iter().zip(&results[asked]).find(|(_, rows)| !rows.is_empty());
        let problem = layout.overflow(coupon).or(refusal.map(|(question, _)| question.problem));
        layout.log_inspection(coupon, problem.is_none());
        Ok((layout, problem))
    }
}

/// A statement of a script that has failed.
struct Failure {
    index: usize,
    error: SqlError,
}

/// Runs a script, in which the `questions` follow the savepoint. One of them that fails has no rows, and the
/// script goes on.
async fn run_with_questions(
    db: &mut Connection,
    script: &[String],
    questions: Range<usize>,
) -> Result<Vec<Vec<TextRow>>, Failure> {
    let mut results = Vec::new();
    let mut outcome = db.run_script(script).await;
    loop {
        results.extend(outcome.results.into_iter().map(into_texts));
        let index = results.len();
        match outcome.error {
            None => return Ok(results),
            Some(error) if !questions.contains(&index) => return Err(Failure { index, error }),
            Some(_) => {}
        }

        // The rollback takes the place of the question, also in the results.
        let rest = [&["ROLLBACK TO SAVEPOINT question".to_owned()], &script[index + 1..]].concat();
        outcome = db.run_script(&rest).await;
        if let Some(error) = outcome.error.take_if(|_| outcome.results.is_empty()) {
            return Err(Failure { index, error });
        }
    }
}
