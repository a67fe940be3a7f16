//! A TCP proxy that can cut its connections, or let them hang.

use std::sync::Arc;

use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    runtime::{Builder, Runtime},
    sync::watch,
};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Fault {
    Cut,
    Hang,
}

pub(crate) struct Valve {
    /// The server's URL, with the port of the proxy.
    pub(crate) url: String,
    fault: watch::Sender<Option<Fault>>,
    _runtime: Runtime,
}

impl Valve {
    pub(crate) fn before(url: &str) -> Valve {
        let server: Arc<str> =
            url.split(['/', '@']).find(|part| part.starts_with("127.0.0.1:")).unwrap().into();
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_io().build().unwrap();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = url.replace(&*server, &listener.local_addr().unwrap().to_string());
        let (fault, faults) = watch::channel(None);
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, server.clone(), faults.clone()));
            }
        });
        Valve { url, fault, _runtime: runtime }
    }

    pub(crate) fn set(&self, fault: Option<Fault>) {
        self.fault.send_replace(fault);
    }
}

async fn forward(mut client: TcpStream, server: Arc<str>, mut faults: watch::Receiver<Option<Fault>>) {
    let mut server = TcpStream::connect(&*server).await.unwrap();
    let mut copying = std::pin::pin!(copy_bidirectional(&mut client, &mut server));
    loop {
        let fault = *faults.borrow_and_update();
        if fault == Some(Fault::Cut) {
            return;
        }
        tokio::select! {
            biased;
            changed = faults.changed() => if changed.is_err() { return },
            _ = &mut copying, if fault.is_none() => return,
        }
    }
}
