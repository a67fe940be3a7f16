//! Test suite that every implementation of [`Ledger`](dibs_ledger::Ledger) must pass.
//!
//! Each check takes an empty [`Database`] and panics if the ledger behaves wrongly. [`conformance_tests!`]
//! creates a test for each check.
//!
//! [`conformance_tests!`]: crate::conformance_tests

pub mod checks;
mod database;
mod dump;
pub mod history;

pub use database::Database;
pub use dump::{Dump, dump};

/// Creates a test for each check. The argument is an expression that returns an empty
/// [`Database`]. It is evaluated in each test.
#[macro_export]
macro_rules! conformance_tests {
    ($database:expr) => {
        $crate::conformance_tests! { $database =>
            acquire_increases_the_epoch
            commit_with_a_wrong_epoch_is_fenced
            commit_at_a_wrong_offset_is_fenced
            repeated_batch_is_fenced_at_its_end
            invalid_change_rolls_back_the_batch
            invalid_change_in_a_large_batch_is_named
            ranks_and_claims_are_unique
            coupon_changes_reach_rows_counts_and_outbox
            events_can_be_left_out_and_added_later
            events_of_a_sampled_record_have_its_trace
            a_rewind_leaves_the_rows_of_an_earlier_offset
            events_of_a_restored_log_have_other_ids
            window_checksums_match_the_coupons
            pages_return_every_row_once
            partitions_are_independent
            competing_writers_issue_every_coupon_once
            committed_data_survives_a_restart
            calls_after_close_fail
        }
    };
    ($database:expr => $($check:ident)*) => {
        $(
            #[test]
            fn $check() {
                let runtime = ::tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
                runtime.block_on($crate::checks::$check(&$database));
            }
        )*
    };
}
