//! The broker, through its public interface.

mod hostile;
mod in_process;
mod restart;
mod transactions;
