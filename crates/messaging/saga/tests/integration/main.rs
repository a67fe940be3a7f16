//! The state machine of the sagas, and its runtime.

mod machine;
mod runtime;
