//! People who all press the button at once.

use std::{
    sync::{
        Barrier,
        atomic::{AtomicI64, Ordering},
    },
    thread,
};

/// Requests that run at the same time, as in the thread pool of a web server.
const THREADS: usize = 32;

/// Calls `press` for each member from 1 to `people`. Each thread has a connection of its own.
pub(crate) fn press_at_once<C: Send>(
    people: i64,
    connect: impl Fn() -> anyhow::Result<C>,
    press: impl Fn(&mut C, i64) -> anyhow::Result<()> + Sync,
) -> anyhow::Result<()> {
    let connections = (0..THREADS).map(|_| connect()).collect::<anyhow::Result<Vec<C>>>()?;
    let opening = Barrier::new(THREADS);
    let next = AtomicI64::new(1);

    let serve = |mut connection: C| {
        opening.wait();
        loop {
            match next.fetch_add(1, Ordering::Relaxed) {
                member if member <= people => press(&mut connection, member)?,
                _ => return Ok(()),
            }
        }
    };
    thread::scope(|scope| {
        let threads =
            Vec::from_iter(connections.into_iter().map(|connection| scope.spawn(|| serve(connection))));
        threads.into_iter().try_for_each(|thread| thread.join().expect("no request panics"))
    })
}
