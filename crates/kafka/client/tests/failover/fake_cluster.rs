//! A cluster in this process, whose brokers hang, disconnect and lose their leadership when a test says so.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, Bytes, BytesMut};
use dibs_client::{ClientConfig, Cluster, Properties};
use kafka_protocol::{
    ResponseError,
    messages::{
        ApiKey, ApiVersionsResponse, BrokerId, FetchRequest, FetchResponse, InitProducerIdRequest,
        InitProducerIdResponse, ListOffsetsRequest, ListOffsetsResponse, MetadataRequest, MetadataResponse,
        ProduceRequest, ProduceResponse, ProducerId, RequestHeader, ResponseHeader, TopicName,
        api_versions_response::ApiVersion,
        fetch_response::{EpochEndOffset, FetchableTopicResponse, PartitionData},
        list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse},
        metadata_response::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic},
        produce_response::{PartitionProduceResponse, TopicProduceResponse},
    },
    protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
};

use uuid::Uuid;

use crate::fake_log::Partition;

/// The topic of the cluster.
pub(crate) const TOPIC: &str = "t";

/// API versions of the brokers.
const VERSIONS: [(ApiKey, i16); 6] = [
    (ApiKey::ApiVersions, 3),
    (ApiKey::Metadata, 12),
    (ApiKey::Produce, 9),
    (ApiKey::Fetch, 12),
    (ApiKey::ListOffsets, 5),
    (ApiKey::InitProducerId, 4),
];

/// How a broker treats its connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Health {
    Running,
    /// Reads requests and does not respond, like a suspended process.
    Hung,
    /// Closes connections at their first request, like a broker that stops.
    Stopping,
}

pub(crate) struct State {
    pub(crate) topic_id: Uuid,
    pub(crate) partitions: Vec<Partition>,
    /// Brokers that are missing in the metadata.
    pub(crate) fenced: Vec<i32>,
    /// A broker that still sees broker 1 as the leader in epoch 1.
    pub(crate) cut_off: Option<i32>,
    /// Answered requests.
    pub(crate) requests: Vec<ApiKey>,
    /// Closes the connection after the next Produce request is written, instead of answering.
    pub(crate) lose_next_response: bool,
    /// Written to the first partition after the next lookup of an offset by time.
    pub(crate) append_after_lookup: Option<Vec<u8>>,
}

/// The fake cluster. Broker ids start at 1.
#[derive(Clone)]
pub(crate) struct FakeCluster {
    state: Arc<Mutex<State>>,
    brokers: Vec<(String, Arc<watch::Sender<Health>>)>,
}

impl FakeCluster {
    /// Starts brokers. Broker 1 leads all partitions.
    pub(crate) async fn start(brokers: usize, partitions: usize) -> FakeCluster {
        let state = State {
            topic_id: Uuid::from_u128(1),
            partitions: (0..partitions).map(|_| Partition::new(1)).collect(),
            fenced: Vec::new(),
            cut_off: None,
            requests: Vec::new(),
            lose_next_response: false,
            append_after_lookup: None,
        };
        let mut cluster = FakeCluster { state: Arc::new(Mutex::new(state)), brokers: Vec::new() };
        let mut listeners = Vec::new();
        for _ in 0..brokers {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let health = Arc::new(watch::Sender::new(Health::Running));
            cluster.brokers.push((listener.local_addr().unwrap().to_string(), health));
            listeners.push(listener);
        }
        for (id, listener) in (1..).zip(listeners) {
            let cluster = cluster.clone();
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    tokio::spawn(cluster.clone().serve(id, socket));
                }
            });
        }
        cluster
    }

    /// Connects a client. `settings` are lines of a properties file.
    pub(crate) async fn connect(&self, settings: &str) -> Cluster {
        let addresses: Vec<&str> = self.brokers.iter().map(|(address, _)| address.as_str()).collect();
        let config = ClientConfig::new(Some(&addresses.join(",")), &mut Properties::parse(settings).unwrap());
        Cluster::connect(config.unwrap()).await.unwrap()
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(crate) fn set_health(&self, broker: i32, health: Health) {
        self.brokers[broker as usize - 1].1.send_replace(health);
    }

    /// Elects a leader for all partitions. −1 leaves them without one.
    pub(crate) fn elect(&self, leader: i32) {
        for partition in &mut self.state().partitions {
            partition.leader = leader;
            partition.leader_epoch += 1;
        }
    }

    /// Deletes the topic and creates it again. Broker 1 leads all partitions.
    pub(crate) fn create_topic_again(&self) {
        let mut state = self.state();
        state.topic_id = Uuid::from_u128(state.topic_id.as_u128() + 1);
        state.partitions.iter_mut().for_each(|partition| *partition = Partition::new(1));
    }

    pub(crate) fn count(&self, api: ApiKey) -> usize {
        self.state().requests.iter().filter(|request| **request == api).count()
    }

    async fn serve(self, id: i32, mut socket: TcpStream) {
        let mut health = self.brokers[id as usize - 1].1.subscribe();
        while let Ok(length) = socket.read_u32().await {
            let mut frame = vec![0; length as usize];
            if socket.read_exact(&mut frame).await.is_err() {
                return;
            }
            let now = *health.wait_for(|health| *health != Health::Hung).await.unwrap();
            let answer = if now == Health::Stopping { None } else { self.answer(id, frame.into()) };
            let Some(answer) = answer else { return };
            socket.write_u32(answer.len() as u32).await.unwrap();
            if socket.write_all(&answer).await.is_err() {
                return;
            }
        }
    }

    /// Returns the response. `None` closes the connection.
    fn answer(&self, id: i32, mut frame: Bytes) -> Option<Bytes> {
        let (key, version) = ((&frame[..2]).get_i16(), (&frame[2..4]).get_i16());
        let key = ApiKey::try_from(key).unwrap();
        let header = RequestHeader::decode(&mut frame, key.request_header_version(version)).unwrap();
        let mut state = self.state();
        state.requests.push(key);
        let correlation = header.correlation_id;
        match key {
            ApiKey::ApiVersions => Some(encode::<ApiVersionsResponse>(correlation, version, &api_versions())),
            ApiKey::Metadata => {
                reply::<MetadataRequest>(correlation, version, frame, |_| self.metadata(id, &state))
            }
            ApiKey::InitProducerId => reply::<InitProducerIdRequest>(correlation, version, frame, |_| {
                let ids = state.requests.iter().filter(|key| **key == ApiKey::InitProducerId).count();
                InitProducerIdResponse::default().with_producer_id(ProducerId(ids as i64))
            }),
            ApiKey::Produce => {
                let answer =
                    reply::<ProduceRequest>(correlation, version, frame, |r| produce(&mut state, id, &r));
                answer.filter(|_| !std::mem::take(&mut state.lose_next_response))
            }
            ApiKey::Fetch => reply::<FetchRequest>(correlation, version, frame, |r| fetch(&state, id, &r)),
            ApiKey::ListOffsets => {
                reply::<ListOffsetsRequest>(correlation, version, frame, |r| list_offsets(&mut state, &r))
            }
            _ => panic!("{key:?} is not supported"),
        }
    }

    fn metadata(&self, id: i32, state: &State) -> MetadataResponse {
        let broker = |(id, (address, _)): (i32, &(String, _))| {
            let (host, port) = address.rsplit_once(':').unwrap();
            MetadataResponseBroker::default()
                .with_node_id(BrokerId(id))
                .with_host(StrBytes::from_string(host.to_owned()))
                .with_port(port.parse().unwrap())
        };
        let partition = |(index, partition): (i32, &Partition)| {
            let is_cut_off = state.cut_off == Some(id);
            let (leader, epoch) =
                if is_cut_off { (1, 1) } else { (partition.leader, partition.leader_epoch) };
            MetadataResponsePartition::default()
                .with_partition_index(index)
                .with_leader_id(BrokerId(leader))
                .with_leader_epoch(epoch)
        };
        let listed = (1..).zip(&self.brokers).filter(|(id, _)| !state.fenced.contains(id));
        let topic = MetadataResponseTopic::default()
            .with_name(Some(name()))
            .with_topic_id(state.topic_id)
            .with_partitions((0..).zip(&state.partitions).map(partition).collect());
        MetadataResponse::default().with_brokers(listed.map(broker).collect()).with_topics(vec![topic])
    }
}

fn name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

fn api_versions() -> ApiVersionsResponse {
    let version = |(key, max): (ApiKey, i16)| {
        ApiVersion::default().with_api_key(key as i16).with_min_version(0).with_max_version(max)
    };
    ApiVersionsResponse::default().with_api_keys(VERSIONS.into_iter().map(version).collect())
}

/// Decodes a request and encodes the response to it.
fn reply<R: Request>(
    correlation: i32,
    version: i16,
    mut frame: Bytes,
    answer: impl FnOnce(R) -> R::Response,
) -> Option<Bytes> {
    let request = R::decode(&mut frame, version).unwrap();
    Some(encode(correlation, version, &answer(request)))
}

fn encode<R: Encodable + HeaderVersion>(correlation: i32, version: i16, response: &R) -> Bytes {
    let mut frame = BytesMut::new();
    let header = ResponseHeader::default().with_correlation_id(correlation);
    header.encode(&mut frame, R::header_version(version)).unwrap();
    response.encode(&mut frame, version).unwrap();
    frame.freeze()
}

fn produce(state: &mut State, broker: i32, request: &ProduceRequest) -> ProduceResponse {
    let partitions = request.topic_data[0].partition_data.iter().map(|data| {
        let partition = &mut state.partitions[data.index as usize];
        let written = match partition.leader == broker {
            true => partition.append(data.records.as_ref().unwrap()),
            false => Err(ResponseError::NotLeaderOrFollower),
        };
        let response = PartitionProduceResponse::default().with_index(data.index);
        match written {
            Ok(offset) => response.with_base_offset(offset),
            Err(error) => response.with_error_code(error.code()),
        }
    });
    let topic =
        TopicProduceResponse::default().with_name(name()).with_partition_responses(partitions.collect());
    ProduceResponse::default().with_responses(vec![topic])
}

fn fetch(state: &State, broker: i32, request: &FetchRequest) -> FetchResponse {
    let partitions = request.topics[0].partitions.iter().map(|wanted| {
        let partition = &state.partitions[wanted.partition as usize];
        let (epoch, end) = partition.end_of_epoch(wanted.last_fetched_epoch);
        let data = PartitionData::default()
            .with_partition_index(wanted.partition)
            .with_high_watermark(partition.end())
            .with_records(Some(Bytes::new()));
        if partition.leader != broker {
            data.with_error_code(ResponseError::NotLeaderOrFollower.code())
        } else if ![-1, partition.leader_epoch].contains(&wanted.current_leader_epoch) {
            data.with_error_code(ResponseError::FencedLeaderEpoch.code())
        } else if wanted.fetch_offset > partition.end() && wanted.last_fetched_epoch < 0 {
            data.with_error_code(ResponseError::OffsetOutOfRange.code())
        } else if wanted.last_fetched_epoch >= 0
            && (epoch < wanted.last_fetched_epoch || end < wanted.fetch_offset)
        {
            data.with_diverging_epoch(EpochEndOffset::default().with_epoch(epoch).with_end_offset(end))
        } else {
            data.with_records(Some(partition.read(wanted.fetch_offset).into()))
        }
    });
    let topic = FetchableTopicResponse::default().with_topic(name()).with_partitions(partitions.collect());
    FetchResponse::default().with_responses(vec![topic])
}

fn list_offsets(state: &mut State, request: &ListOffsetsRequest) -> ListOffsetsResponse {
    let partitions = request.topics[0].partitions.iter().map(|wanted| {
        let partition = &mut state.partitions[wanted.partition_index as usize];
        let offset = match wanted.timestamp {
            -2 => 0,
            -1 => partition.end(),
            // No record is recent enough.
            _ => {
                if let Some(batch) = state.append_after_lookup.take() {
                    partition.append(&batch).unwrap();
                }
                -1
            }
        };
        ListOffsetsPartitionResponse::default()
            .with_partition_index(wanted.partition_index)
            .with_offset(offset)
    });
    let topic = ListOffsetsTopicResponse::default().with_name(name()).with_partitions(partitions.collect());
    ListOffsetsResponse::default().with_topics(vec![topic])
}
