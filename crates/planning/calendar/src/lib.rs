//! Times, zones and daily schedules, as people write them. The log has only instants and round numbers.
//!
//! Start at [`DailySchedule`], which gives the instants of its days. [`RoundsSetting`] is the whole setting
//! `rounds`, and [`LocalRounds`] divides its rounds into days, weeks and other periods.
//!
//! The API shows [`Time`] and [`DailySchedule`], so their comments speak to its users.

mod daily;
mod periods;
mod rounds;
mod time;

pub use self::{
    daily::{DailySchedule, DailyTimes, WEEKDAYS},
    periods::{Division, LocalRounds, Moment, Period, find_period},
    rounds::{RoundsSetting, daily_schedule},
    time::{Time, zone},
};
