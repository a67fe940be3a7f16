//! Tests of the state machine: transcripts, random sagas compared with a simple second implementation, and a
//! simulation with faults.

mod conversion;
mod log;
mod memory;
mod outages;
mod pages;
mod queues;
mod simulation;
mod transcripts;
mod twin;
mod wins;
