//! The rules: transcripts, the twin, and single cases.

mod archive;
mod rules;
mod transcripts;
mod twin;
