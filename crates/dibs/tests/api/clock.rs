//! A start with a clock that is far ahead.

use std::fs;

use jiff::{SignedDuration, Timestamp, tz::TimeZone};

use crate::support::server::{Server, run_dibs};

#[test]
fn a_start_long_after_the_last_one_needs_the_date_of_today() {
    let mut server = Server::start(&[]);
    server.stop();
    let (folder, now) = (server.folder(), Timestamp::now());
    let (file, earlier) = (folder.join("last-seen"), now - SignedDuration::from_hours(365 * 24));
    assert!(file.is_file());
    fs::write(&file, earlier.to_string()).unwrap();
    let [today, then] = [now, earlier].map(|time| time.to_zoned_datetime(TimeZone::UTC).date().to_string());
    for confirmation in [&[][..], &["--confirm-time", &then]] {
        let output = run_dibs(
            &[&["serve", "--listen", "127.0.0.1:0", "--data", folder.to_str().unwrap()], confirmation]
                .concat(),
        );
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(3) && message.contains("365 days earlier"), "{message}");
    }
    let (data, copy) = (folder.to_str().unwrap(), tempfile::tempdir().unwrap());
    assert!(run_dibs(&["backup", "--data", data, "--to", copy.path().to_str().unwrap()]).status.success());
    for data in [data, copy.path().to_str().unwrap()] {
        let output = run_dibs(&["erase", "--data", data, "--after-days", "1"]);
        assert!(String::from_utf8_lossy(&output.stderr).contains("365 days earlier"), "{output:?}");
    }
    Server::start_in(folder, &["--confirm-time", &today]).stop();
    Server::start_in(folder, &[]);
}
