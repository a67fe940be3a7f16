//! Tables that people exchange. [`CodeFile`] finds the codes in a partner's file, for the console, the API
//! and the command line. [`CustomerList`] reads the customers that get personal links, and [`Workbook`]
//! writes a list for Excel. They know neither campaigns nor HTTP.

mod code_file;
mod workbook;

pub use code_file::{
    Answers, CodeFile, CodeFileOptions, Customer, CustomerList, Damage, Doubt, IdColumn, LeftOut, Unclear,
};
pub use workbook::{Cell, NumberFormat, Workbook};
