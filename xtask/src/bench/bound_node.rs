//! A node of the bound of `cargo xtask bench crowd --cluster`. It writes each press that can still win to
//! Kafka, and reads it back to learn its rank. Once the stock is gone, it refuses from memory. It checks
//! nothing and issues nothing.

use std::{
    io::{ErrorKind, Read, Write},
    ops::ControlFlow,
    process,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::{SystemTime, UNIX_EPOCH},
};

use anyhow::Context;
use dibs_client::{
    ClientConfig, Cluster, Fetcher, FetcherConfig, Producer, ProducerConfig, ProducerRecord, Properties,
    TopicPartition,
};
use mio::{
    Events, Interest, Poll, Token, Waker,
    net::{TcpListener, TcpStream},
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::Instant,
};

use super::{
    bound::{verdict, with_head},
    crowd_setup::STOCK,
};

/// A topic with one partition, which the caller creates.
pub(super) const TOPIC: &str = "bench-bound";
/// As those of Dibs: records wait only for the request before.
const PRODUCER_SETTINGS: &str =
    "acks=all\nlinger.ms=0\nmax.in.flight.requests.per.connection=1\nbatch.size=262144";
const LISTENER: Token = Token(usize::MAX);
const RANKED: Token = Token(usize::MAX - 1);

/// `cargo xtask bench bound-node`
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Addresses of the Kafka brokers
    #[arg(long)]
    bootstrap: String,
    /// The opening that `dibs rush` is told
    #[arg(long)]
    opens_at: String,
}

/// The connection of a press, and its rank.
type Ranked = (usize, u64);

pub(crate) fn run(args: &Args) -> anyhow::Result<()> {
    let (poll, mut listener) = (Poll::new()?, TcpListener::bind(([127, 0, 0, 1], 0).into())?);
    poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (producer, fetcher) = runtime.block_on(connect(&args.bootstrap))?;
    let (to_kafka, presses) = unbounded_channel();
    let (ranks, from_kafka) = mpsc::channel();
    let decided = Arc::new(AtomicU64::new(0));
    let reader =
        Reader { fetcher, decided: decided.clone(), ranks, waker: Waker::new(poll.registry(), RANKED)? };
    thread::spawn(move || {
        let ended = runtime.block_on(async {
            let reading = tokio::spawn(reader.run());
            tokio::try_join!(write(producer, presses), async { reading.await? })
        });
        if let Err(error) = ended {
            eprintln!(" ERROR {error:#}");
            process::exit(1);
        }
    });
    println!("the bound is listening on {}", listener.local_addr()?);
    let campaign =
        format!(r#"{{"stock":0,"won":0,"remaining":0,"issued":0,"opens_at":"{}"}}"#, args.opens_at);
    let campaign = with_head(200, &campaign);
    Node { campaign, connections: Vec::new(), to_kafka, from_kafka, decided, refused: 0 }
        .serve(poll, &listener)
}

/// Writes an empty record and reads it back. Then all connections are open, and the records of earlier runs
/// are behind.
async fn connect(bootstrap: &str) -> anyhow::Result<(Producer, Fetcher)> {
    let config = ClientConfig::new(Some(bootstrap), &mut Properties::default())?;
    let (writing, reading) = (Cluster::connect(config.clone()).await?, Cluster::connect(config).await?);
    let topic = writing.topic(TOPIC, false).await?;
    let settings = ProducerConfig::new(&mut Properties::parse(PRODUCER_SETTINGS)?)?;
    let mut producer = Producer::new(writing, &topic, settings);
    push(&mut producer, &[])?;
    producer.flush().await?;
    let offset = producer.take_deliveries().pop().context("Kafka has not answered")?.outcome?;
    let mut fetcher = Fetcher::new(reading, FetcherConfig::new(&mut Properties::default(), None)?);
    fetcher.assign([(TopicPartition::new(TOPIC, 0), Ok(offset))]);
    fetcher.next().await?;
    Ok((producer, fetcher))
}

fn push(producer: &mut Producer, value: &[u8]) -> anyhow::Result<()> {
    let timestamp = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as i64;
    let (partition, value, at) = (Some(0), Some(value), Instant::now());
    Ok(producer.push(&ProducerRecord { partition, key: None, value, headers: &[], timestamp, at })?)
}

/// Writes a record for each press. Its value is the process id, and then the number of the connection.
async fn write(mut producer: Producer, mut presses: UnboundedReceiver<usize>) -> anyhow::Result<()> {
    let (node, mut connections) = (process::id().to_be_bytes(), Vec::new());
    loop {
        tokio::select! {
            count = presses.recv_many(&mut connections, usize::MAX) => if count == 0 { return Ok(()) },
            result = producer.drive() => result?,
        }
        for connection in connections.drain(..) {
            push(&mut producer, &[node.as_slice(), &connection.to_be_bytes()].concat())?;
        }
        for delivery in producer.take_deliveries() {
            delivery.outcome?;
        }
    }
}

/// Numbers the presses of all nodes in the order of the topic.
struct Reader {
    fetcher: Fetcher,
    decided: Arc<AtomicU64>,
    ranks: mpsc::Sender<Ranked>,
    waker: Waker,
}

impl Reader {
    async fn run(mut self) -> anyhow::Result<()> {
        let node = process::id().to_be_bytes();
        loop {
            let mut own = Vec::new();
            self.fetcher.next().await?.for_each(|_, record| {
                if let Some(value) = record.value.filter(|value| !value.is_empty()) {
                    let rank = self.decided.fetch_add(1, Ordering::Relaxed) + 1;
                    let connection = value.strip_prefix(&node).and_then(|rest| rest.try_into().ok());
                    own.extend(connection.map(|bytes| (usize::from_be_bytes(bytes), rank)));
                }
                ControlFlow::Continue(())
            })?;
            own.into_iter().try_for_each(|ranked| self.ranks.send(ranked))?;
            self.waker.wake()?;
        }
    }
}

/// One loop on epoll that takes each read for a request.
struct Node {
    /// The response to every `GET` but that of the metrics.
    campaign: String,
    /// Each one with the press that waits for its rank.
    connections: Vec<(TcpStream, Vec<u8>)>,
    to_kafka: UnboundedSender<usize>,
    from_kafka: mpsc::Receiver<Ranked>,
    /// Number of presses of all nodes that were read back.
    decided: Arc<AtomicU64>,
    /// Number of presses that were refused from memory.
    refused: u64,
}

impl Node {
    fn serve(mut self, mut poll: Poll, listener: &TcpListener) -> anyhow::Result<()> {
        let (mut events, mut request) = (Events::with_capacity(1_024), [0; 8 * 1024]);
        loop {
            match poll.poll(&mut events, None) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in &events {
                match event.token() {
                    LISTENER => {
                        while let Ok((mut stream, _)) = listener.accept() {
                            stream.set_nodelay(true)?;
                            poll.registry().register(
                                &mut stream,
                                Token(self.connections.len()),
                                Interest::READABLE,
                            )?;
                            self.connections.push((stream, Vec::new()));
                        }
                    }
                    RANKED => {
                        while let Ok((index, rank)) = self.from_kafka.try_recv() {
                            self.respond(index, &verdict(&self.connections[index].1, rank, STOCK));
                        }
                    }
                    Token(index) => {
                        if let Ok(length @ 1..) = self.connections[index].0.read(&mut request) {
                            self.handle(index, &request[..length])?;
                        }
                    }
                }
            }
        }
    }

    fn handle(&mut self, index: usize, request: &[u8]) -> anyhow::Result<()> {
        let decided = self.decided.load(Ordering::Relaxed);
        if request.starts_with(b"GET /metrics") {
            let (refused, requests) = (self.refused, dibs_client::requests_sent());
            let metrics = format!(
                "dibs_verdicts_total {decided}\ndibs_gate_refusals_total {refused}\ndibs_kafka_requests_total {requests}\n"
            );
            self.respond(index, &with_head(200, &metrics));
        } else if request[0] != b'P' {
            self.respond(index, &self.campaign);
        } else if decided >= STOCK {
            self.refused += 1;
            self.respond(index, &verdict(request, decided + 1, STOCK));
        } else {
            self.connections[index].1 = request.to_vec();
            self.to_kafka.send(index)?;
        }
        Ok(())
    }

    fn respond(&self, index: usize, response: &str) {
        // An error concerns the client only.
        let _ = (&self.connections[index].0).write_all(response.as_bytes());
    }
}
