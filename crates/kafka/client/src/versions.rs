//! API versions that client and broker have in common, by KIP-35 and KIP-511.

use kafka_protocol::{messages::*, protocol::Request};

use crate::ClientError;

/// A request type that this client sends.
pub(crate) trait Api: Request<Response: Send + 'static> + Clone + Send + Sync + 'static {
    /// API name in Kafka's documentation.
    const NAME: &'static str;
    /// First and last version that this client supports.
    const SUPPORTED: (i16, i16);

    /// Last version that can express this request.
    fn last_version(&self) -> i16 {
        Self::SUPPORTED.1
    }
}

macro_rules! apis {
    ($($request:ident $name:literal $min:literal..=$max:literal;)*) => {
        $(impl Api for $request {
            const NAME: &'static str = $name;
            const SUPPORTED: (i16, i16) = ($min, $max);
        })*
    };
}

// This client uses topic names. It does not support versions that identify topics only by id: Produce 13,
// Fetch 13, OffsetCommit 10 and OffsetFetch 10. It also does not support versions with several keys per
// request: FindCoordinator 4 and OffsetFetch 8.
apis! {
    ApiVersionsRequest "ApiVersions" 0..=3;
    MetadataRequest "Metadata" 4..=12;
    ProduceRequest "Produce" 3..=11;
    FetchRequest "Fetch" 4..=12;
    ListOffsetsRequest "ListOffsets" 1..=7;
    FindCoordinatorRequest "FindCoordinator" 1..=3;
    JoinGroupRequest "JoinGroup" 2..=8;
    SyncGroupRequest "SyncGroup" 1..=5;
    HeartbeatRequest "Heartbeat" 1..=4;
    LeaveGroupRequest "LeaveGroup" 1..=5;
    OffsetFetchRequest "OffsetFetch" 2..=7;
    DescribeGroupsRequest "DescribeGroups" 1..=5;
    ConsumerGroupDescribeRequest "ConsumerGroupDescribe" 0..=1;
    ListGroupsRequest "ListGroups" 1..=5;
    DeleteGroupsRequest "DeleteGroups" 0..=2;
    OffsetDeleteRequest "OffsetDelete" 0..=0;
    CreateTopicsRequest "CreateTopics" 2..=7;
    DeleteTopicsRequest "DeleteTopics" 1..=5;
    DeleteRecordsRequest "DeleteRecords" 0..=2;
    CreatePartitionsRequest "CreatePartitions" 0..=3;
    DescribeConfigsRequest "DescribeConfigs" 1..=4;
    IncrementalAlterConfigsRequest "IncrementalAlterConfigs" 0..=1;
    InitProducerIdRequest "InitProducerId" 0..=4;
    SaslHandshakeRequest "SaslHandshake" 1..=1;
    SaslAuthenticateRequest "SaslAuthenticate" 0..=2;
}

impl Api for OffsetCommitRequest {
    const NAME: &'static str = "OffsetCommit";
    const SUPPORTED: (i16, i16) = (2, 8);

    /// Later versions cannot tell how long the offsets are kept (KIP-211).
    fn last_version(&self) -> i16 {
        if self.retention_time_ms < 0 { Self::SUPPORTED.1 } else { 4 }
    }
}

/// API versions that a broker supports: API key, first and last version.
#[derive(Clone, Debug, Default)]
pub(crate) struct BrokerVersions(Vec<(i16, (i16, i16))>);

impl BrokerVersions {
    pub(crate) fn new(answer: &ApiVersionsResponse) -> BrokerVersions {
        BrokerVersions(answer.api_keys.iter().map(|a| (a.api_key, (a.min_version, a.max_version))).collect())
    }

    /// Returns the latest version that client and broker support.
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] if there is none.
    pub(crate) fn common<R: Api>(&self, address: &str) -> Result<i16, ClientError> {
        self.common_up_to::<R>(R::SUPPORTED.1, address)
    }

    /// Like [`BrokerVersions::common`], but at most `last`.
    pub(crate) fn common_up_to<R: Api>(&self, last: i16, address: &str) -> Result<i16, ClientError> {
        let theirs = self.0.iter().find(|(key, _)| *key == R::KEY).map(|(_, versions)| *versions);
        let common = theirs.map(|(min, max)| (min.max(R::SUPPORTED.0), max.min(last)));
        match common {
            Some((min, max)) if min <= max => Ok(max),
            _ => Err(ClientError::Unsupported {
                address: address.to_owned(),
                api: R::NAME,
                ours: R::SUPPORTED,
                theirs,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::api_versions_response::ApiVersion;

    use super::*;

    #[test]
    fn common_returns_the_latest_version_that_both_sides_support() {
        let broker = |min, max| {
            let version = ApiVersion::default().with_api_key(1).with_min_version(min).with_max_version(max);
            BrokerVersions::new(&ApiVersionsResponse::default().with_api_keys(vec![version]))
        };
        assert_eq!(broker(0, 99).common::<FetchRequest>("").unwrap(), 12);
        assert_eq!(broker(0, 4).common::<FetchRequest>("").unwrap(), 4);
        assert!(broker(0, 3).common::<FetchRequest>("").is_err());
        assert!(broker(13, 18).common::<FetchRequest>("").is_err());
        assert!(broker(0, 99).common::<ProduceRequest>("").is_err());
    }

    #[test]
    fn a_commit_that_never_expires_has_an_old_version() {
        let request = OffsetCommitRequest::default();
        assert_eq!(request.last_version(), 8);
        assert_eq!(request.with_retention_time_ms(1).last_version(), 4);
    }
}
