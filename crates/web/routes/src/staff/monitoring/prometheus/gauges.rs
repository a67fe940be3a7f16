//! The metrics that are read at the moment of a request.

use std::fmt::Write;

use dibs_flow::Partition;
use dibs_health::TaskKind;
use dibs_http::{LoginHealth, UserSource};
use dibs_model::Timestamp;

use crate::{RouteState, staff::monitoring::readiness::is_ready};

/// Name, help and value of a gauge that has a series for each partition.
type PartitionGauge = (&'static str, &'static str, fn(&Partition) -> u64);

const PARTITION_GAUGES: [PartitionGauge; 9] = [
    ("dibs_log_high_watermark", "Offset after the last durable record.", |partition| {
        partition.high_watermark()
    }),
    ("dibs_decided_offset", "Offset after the last decided record.", |partition| {
        partition.state().next_offset()
    }),
    ("dibs_issued_offset", "Offset up to which the ledger is written.", |partition| {
        partition.issuance.next_offset()
    }),
    ("dibs_issue_lag_records", "Decided records that the issuer has not read.", |partition| {
        partition.state().next_offset().saturating_sub(partition.issuance.next_offset())
    }),
    ("dibs_in_flight", "Commands appended and not decided.", |partition| partition.in_flight()),
    ("dibs_issuing_stalled", "1 when no coupons reach the ledger.", |partition| {
        partition.issuance.is_stalled().into()
    }),
    ("dibs_coupons_refused", "Coupons that wait because the database rejects their rows.", |partition| {
        partition.issuance.refused_count()
    }),
    ("dibs_issuer_fenced", "1 when another issuer has taken over.", |partition| {
        partition.issuance.is_fenced().into()
    }),
    (
        "dibs_draw_overdue_seconds",
        "Longest time for which a draw has waited since its round.",
        longest_wait_for_draw,
    ),
];

/// In seconds. 0 if no draw is due.
fn longest_wait_for_draw(partition: &Partition) -> u64 {
    let now = dibs_flow::now();
    let state = partition.state();
    state.due_draws(now).map(|(_, round)| now.0.abs_diff(round.at.0) / 1_000).max().unwrap_or(0)
}

/// Appends a gauge without labels.
fn gauge(text: &mut String, name: &str, help: &str, value: i64) {
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}");
}

impl RouteState {
    /// The metrics as Prometheus text. Gauges are read at this moment.
    pub(crate) fn render_metrics(&self) -> String {
        let mut text = self.metrics.render();
        self.render_partitions(&mut text);
        self.render_log(&mut text);
        self.render_security(&mut text);
        self.render_backups(&mut text);
        self.render_tasks(&mut text);
        text += &self.host.machine.broker_metrics();

        let name = "dibs_kafka_requests_total";
        let requests = dibs_client::requests_sent();
        let _ = writeln!(text, "# HELP {name} Requests to Kafka.\n# TYPE {name} counter\n{name} {requests}");
        text
    }

    fn render_partitions(&self, text: &mut String) {
        for (name, help, read) in PARTITION_GAUGES {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
            for partition in self.flow.partitions() {
                let _ = writeln!(text, "{name}{{partition=\"{}\"}} {}", partition.number, read(partition));
            }
        }
    }

    fn render_log(&self, text: &mut String) {
        let waiting = dibs_takeover::unsettled(&self.flow).iter().filter(|campaign| campaign.waits).count();
        gauge(
            text,
            "dibs_restore_waiting_campaigns",
            "Campaigns that are paused since a restore.",
            waiting as i64,
        );
        gauge(text, "dibs_ready", "1 when /readyz answers 200.", is_ready(self).into());

        let is_damaged = self.flow.damage().is_some();
        gauge(text, "dibs_log_damaged", "1 when damage was found in the log.", is_damaged.into());
        let is_broken = self.flow.is_broken();
        gauge(text, "dibs_log_broken", "1 when the log takes no records until a restart.", is_broken.into());

        if let Ok(bytes) = self.host.machine.free_bytes() {
            let bytes = bytes.try_into().unwrap_or(i64::MAX);
            gauge(text, "dibs_disk_free_bytes", "Free space on the disk of the log.", bytes);
        }
    }

    fn render_security(&self, text: &mut String) {
        if let UserSource::Jwt(verifier) = &self.users {
            let is_refusing = matches!(verifier.health(), LoginHealth::Refusing(_));
            let help = "1 when tokens with a valid signature are rejected.";
            gauge(text, "dibs_jwt_logins_refused", help, is_refusing.into());
        }
        if let Some(tls) = &self.tls {
            let left = (tls.validity().end().0 - dibs_flow::real_now().0) / 1_000;
            gauge(
                text,
                "dibs_certificate_valid_seconds",
                "Time until the certificate of HTTPS expires.",
                left,
            );
        }
    }

    fn render_backups(&self, text: &mut String) {
        let last_backup = self.host.machine.last_backup();
        let is_missing = last_backup.is_none() && !self.flow.is_in_cluster();
        let help = "1 when a server without a cluster has never been backed up.";
        gauge(text, "dibs_backup_missing", help, is_missing.into());

        let age = |at: Timestamp| (dibs_flow::real_now().0 - at.0).max(0) / 1_000;
        if let Some(at) = last_backup {
            gauge(text, "dibs_backup_age_seconds", "Age of the latest successful backup.", age(at));
        }
        if let Some(at) = self.host.machine.last_followed() {
            let help = "Age of the latest backup that `dibs backup --follow` has sent.";
            gauge(text, "dibs_standby_age_seconds", help, age(at));
        }
    }

    fn render_tasks(&self, text: &mut String) {
        text.push_str("# HELP dibs_task_failing 1 when a background task of this kind is failing.\n");
        text.push_str("# TYPE dibs_task_failing gauge\n");
        for kind in TaskKind::ALL {
            let is_failing = self.flow.health().failure(*kind).is_some();
            let _ = writeln!(text, "dibs_task_failing{{task=\"{}\"}} {}", kind.name(), u8::from(is_failing));
        }
    }
}
