//! Copies that are made while users claim.

use std::{
    collections::BTreeMap,
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};

use serde_json::json;

use crate::support::{
    contract::Api,
    folders::{check_copy, wait_for_copy},
    server::{Server, dibs_command, files_with, run_dibs, wait_until},
};

/// Runs `during` while several users claim. Returns the users who had won before it began.
fn under_load(address: &str, name: &str, during: impl FnOnce()) -> Vec<String> {
    let (stop, won) = (AtomicBool::new(false), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for client in 0..4 {
            let (stop, won) = (&stop, &won);
            scope.spawn(move || {
                let api = Api::new(address);
                for number in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let user = format!("{name}-{client}-{number}");
                    api.claim("c", &user).expect_status(201);
                    won.lock().unwrap().push(user);
                }
            });
        }
        wait_until("some users have won", || (won.lock().unwrap().len() > 200).then_some(()));
        let before = won.lock().unwrap().clone();
        during();
        stop.store(true, Ordering::Relaxed);
        before
    })
}

fn create_campaign(server: &Server) {
    let campaign = json!({"id": "c", "stock": 1_000_000});
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
}

fn run(args: &[&str]) -> String {
    let output = run_dibs(args);
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{args:?}: {text}");
    text
}

#[test]
fn only_the_restore_of_a_backup_advises_to_start_a_server() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let [backup, restored] =
        ["backup", "restored"].map(|name| format!("{}/{name}/", folder.path().display()));
    let advises = |from: &str, to: &str| run(&["backup", "--data", from, "--to", to]).contains("dibs serve");

    assert!(!advises(server.folder().to_str().unwrap(), &backup));
    assert!(advises(&backup, &restored));
}

#[test]
fn a_copy_of_a_busy_server_is_complete_and_exact() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    create_campaign(&server);
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let (first, second, since, restored) = (path("1"), path("2"), path("since"), path("data"));
    let data = server.folder().to_str().unwrap();
    let copy = |to: &str| {
        run(&["backup", "--data", data, "--to", to, "--since", &since]);
    };
    under_load(&server.address, "a", || copy(&first));
    let users = under_load(&server.address, "b", || copy(&second));
    drop(server);
    run(&["restore", &first, &second, "--data", &restored]);
    check_copy(Path::new(&restored), &users);
    // Now it is the folder of a server.
    let again = run_dibs(&["restore", &first, "--data", &restored]);
    assert_eq!(again.status.code(), Some(3), "{}", String::from_utf8_lossy(&again.stderr));
}

#[test]
fn another_server_continues_with_a_copy_that_follows() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    create_campaign(&server);
    let copy = folder.path().join("copy");
    fs::create_dir(&copy).unwrap();
    let (data, to) = (server.folder().to_str().unwrap(), copy.to_str().unwrap());
    let mut follower = dibs_command(&["backup", "--follow", "--data", data, "--to", to]).spawn().unwrap();
    let users = under_load(&server.address, "u", || wait_for_copy(&copy));
    // Both machines lose their power at once.
    follower.kill().unwrap();
    follower.wait().unwrap();
    drop(server);
    check_copy(&copy, &users);
}

/// A folder in which commands run. It begins with the copies of an earlier release, and with their server's
/// folder `data`.
struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Place {
        // In memory if the system offers that, because each command syncs many files.
        let place = Place(tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap());
        let samples =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../recovery/backup/tests/data/first-format.tar.gz");
        assert!(
            Command::new("tar")
                .arg("-C")
                .arg(place.0.path())
                .arg("-xzf")
                .arg(samples)
                .status()
                .unwrap()
                .success()
        );
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = dibs_command(&line.split(' ').collect::<Vec<_>>());
        command
            .current_dir(self.0.path())
            .env("TMPDIR", self.0.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a command with an input, and checks its exit code and a part of its messages.
    #[track_caller]
    fn pipe(&self, input: &[u8], line: &str, code: i32, text: &str) -> Vec<u8> {
        let mut child = self.command(line).stdin(Stdio::piped()).spawn().unwrap();
        // A command that refuses its input closes the pipe.
        let _ = child.stdin.take().unwrap().write_all(input);
        let Output { status, stdout, stderr } = child.wait_with_output().unwrap();
        let said =
            String::from_utf8_lossy(&[&stderr[..], &stdout[..stdout.len().min(1_000)]].concat()).into_owned();
        assert!(status.code() == Some(code) && said.contains(text), "dibs {line}: {status}: {said}");
        stdout
    }

    #[track_caller]
    fn run(&self, line: &str, code: i32, text: &str) -> Vec<u8> {
        self.pipe(&[], line, code, text)
    }

    /// Lets a user win in a data directory.
    fn claim(&self, folder: &str, user: &str) {
        let mut server = Server::start_in(&self.path(folder), &["--missing-wins", "0"]);
        Api::new(&server.address).claim("c", user).expect_status(201);
        assert!(server.stop().success());
    }

    /// Returns the first round of a followed stream.
    fn follow(&self, folder: &str) -> Vec<u8> {
        let file = self.path("pipe");
        let mut command = self.command(&format!("backup --data {folder} --to - --follow"));
        let mut child = command.stdout(fs::File::create(&file).unwrap()).spawn().unwrap();
        let round = wait_until("a round is complete", || {
            let bytes = fs::read(&file).unwrap();
            let mark = bytes.windows(9).position(|window| window == b" {\"mark\":")?;
            Some(bytes[..=mark + bytes[mark..].iter().position(|byte| *byte == b'\n')?].to_vec())
        });
        child.kill().and(child.wait()).unwrap();
        round
    }
}

/// All files in a folder, with their bytes.
fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| contents(&entry.unwrap().path())).collect(),
        Err(_) => BTreeMap::from([(path.into(), fs::read(path).unwrap())]),
    }
}

#[test]
fn copies_of_an_earlier_release_are_restored_and_continued() {
    let place = Place::new();
    place.run("backup --verify 1.dibs 2.dibs", 0, "coupons          4");
    let followed = fs::read(place.path("followed.dibs")).unwrap();
    place.pipe(&followed[..followed.len() - 5], "restore - --data standby", 0, "complete up to");
    let second = fs::read(place.path("2.dibs")).unwrap();
    place.pipe(&second[..second.len() - 5], "restore 1.dibs - --data cut", 3, "is truncated");
    place.run("backup --data cut --to 3.dibs --since note", 3, "different records");
    place.run("backup --data cut --to 2.dibs", 3, "older than the backup");
    place.run("backup --data data --to 3.dibs --since note", 0, "complete");
    place.run("restore 1.dibs 2.dibs 3.dibs --data all", 0, "7 records");
    place.run("restore 3.dibs --data restored", 0, "7 records");
    place.run("backup --data data --to folder", 0, "complete");
    for folder in ["all", "restored", "folder"] {
        // No server has written the rows of the upgraded ledger again, so the audit is incomplete.
        let audit = format!("audit --data {folder}");
        place.run(&audit, 1, "rows             6");
        place.run(&audit, 1, "no differences, but");
    }
}

#[test]
fn another_log_replaces_no_copy() {
    let place = Place::new();
    place.run("backup --data data --to folder", 0, "");
    place.run("backup --data data --to file", 0, "");
    place.run("backup --data data --to - --since since", 0, "");
    let before = ["folder", "file", "since"].map(|name| contents(&place.path(name)));
    assert!(Server::start_in(&place.path("empty"), &[]).stop().success());
    place.run("restore 1.dibs --data older", 0, "");
    ["a", "b"].iter().for_each(|user| place.claim("restored", user));
    for (source, why) in
        [("empty", "another installation"), ("older", "older"), ("restored", "different records")]
    {
        for to in ["folder", "file", "- --since since", "- --base since"] {
            assert_eq!(place.run(&format!("backup --data {source} --to {to}"), 3, why), b"");
        }
        place.pipe(&place.follow(source), "restore - --data folder", 3, why);
    }
    assert!(before == ["folder", "file", "since"].map(|name| contents(&place.path(name))));
}

#[test]
fn a_backup_to_a_pipe_builds_on_no_upload_that_it_does_not_name() {
    let place = Place::new();
    let _failed_upload = place.run("backup --data data --to - --since piped", 0, "");
    place.claim("data", "later");
    let next = place.run("backup --data data --to - --since piped", 0, "");
    place.pipe(&next, "restore - --data new", 0, "8 records");
    place.run("backup --data data --to filed --since piped", 0, "");
    place.run("restore filed --data other", 0, "8 records");

    assert_eq!(place.run("backup --data data --to - --base missing", 3, "no checkpoint missing"), b"");
    place.run("backup --data data --to file --base piped", 3, "use --since");
}

#[test]
fn increments_survive_a_lost_upload_a_repeated_name_and_an_erasure() {
    let place = Place::new();
    let upload = |name: &str| {
        let checkpoint = if name == "whole" { "--since piped" } else { "--base piped" };
        let backup = place.run(&format!("backup --data data --to - {checkpoint}"), 0, "");
        fs::write(place.path(name), backup).unwrap();
        place.run("backup --data data --to latest --since filed", 0, "");
    };
    upload("whole");
    place.claim("data", "lost");
    upload("lost");
    place.claim("data", "last");
    upload("last");
    place.run("restore last --data new", 3, "continues an earlier one");
    place.run("restore last whole --data new", 0, "9 records");
    place.run("restore lost --data new", 3, "older than the folder");
    place.run("erase --data data --user lost", 0, "");
    upload("erased");
    place.run("restore erased --data new", 0, "");
    assert_eq!(files_with(&place.path("new"), "\"lost\""), [] as [PathBuf; 0]);
    place.run("backup --verify latest", 0, "rows             8");
    assert!(dibs_backup::last_good_copy(&place.path("data")).is_some());
}

#[test]
fn a_standby_continues_after_its_pipe_broke_twice() {
    let place = Place::new();
    let first = place.follow("data");
    place.pipe(&[&first[..], b"0123"].concat(), "restore - --data standby", 0, "7 records");
    place.claim("data", "later");
    let second = place.follow("data");
    place.pipe(&second[..second.len() - 1], "restore - --data standby", 3, "is truncated");
    place.run("audit --data standby", 1, "coupons          6");
    place.pipe(&second, "restore - --data standby", 0, "8 records");
}

#[test]
fn looking_at_a_copy_does_not_change_it() {
    let place = Place::new();
    let before = contents(&place.path("folder"));
    for line in [
        "audit --data folder",
        "replay --data folder --into sqlite:new.db",
        "backup --verify folder",
        "backup --data folder --to second/",
    ] {
        place.run(line, i32::from(line.starts_with("audit")), "");
        assert!(before == contents(&place.path("folder")), "dibs {line}");
    }
    let ledger = rusqlite::Connection::open(place.path("folder/ledger.db")).unwrap();
    ledger.execute_batch("DELETE FROM coupons").unwrap();
    drop(ledger);
    place.run("backup --verify folder", 1, "NOT exact");
}

#[test]
fn two_copies_run_at_the_same_time() {
    let place = Place::new();
    let _server = Server::start_in(&place.path("data"), &[]);
    let running =
        ["a", "b", "c/"].map(|to| place.command(&format!("backup --data data --to {to}")).spawn().unwrap());
    for output in running.map(|child| child.wait_with_output().unwrap()) {
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    place.run("backup --verify a b", 0, "rows             6");
}

#[test]
fn a_folder_that_cannot_be_read_is_not_called_empty() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().to_str().unwrap();
    let complaints = || {
        [["backup", "--verify", path], ["audit", "--data", path]]
            .map(|command| String::from_utf8(run_dibs(&command).stderr).unwrap())
    };
    assert!(complaints().iter().all(|text| text.contains("is not a Dibs data directory")));

    // Unlike a missing permission, a link to itself also stops root.
    let file = folder.path().join(dibs_log::folder::TOPICS_FILE);
    std::os::unix::fs::symlink(&file, &file).unwrap();
    for text in complaints() {
        assert!(text.contains("cannot read") && text.contains("symbolic links"), "{text}");
    }
}

#[test]
fn a_backup_does_not_replace_what_is_no_file() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let socket = folder.path().join("socket");
    let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
    let output =
        run_dibs(&["backup", "--data", server.folder().to_str().unwrap(), "--to", socket.to_str().unwrap()]);
    assert!(!output.status.success() && !socket.is_file());
}

#[test]
fn a_backup_replaces_no_file_of_its_server_and_not_its_own_note() {
    let mut server = Server::start(&[]);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    server.stop();
    let data = server.folder().to_str().unwrap();
    let back_up = |args: &[&str]| run_dibs(&[&["backup", "--data", data], args].concat()).status.success();
    for folder in [server.folder(), &server.folder().join("dibs.claims-0")] {
        for file in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let Some(before) = fs::read(&file).ok().filter(|bytes| !bytes.is_empty()) else { continue };
            assert!(!back_up(&["--to", file.to_str().unwrap()]), "{file:?}");
            assert_eq!(fs::read(&file).unwrap(), before);
        }
    }
    assert!(!back_up(&[
        "--to",
        &format!("{data}/copy"),
        "--since",
        &format!("{data}/dibs.claims-0/../copy")
    ]));
}

#[test]
fn a_copy_takes_only_the_ledger_of_its_log_and_says_where_it_is_restored() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name).to_str().unwrap().to_owned();
    let servers = [("short.db", 1), ("long.db", 3)].map(|(name, wins)| {
        let server = Server::start(&["--ledger", &path(name), "--test-clock"]);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
        (0..wins).for_each(|user| drop(api.claim("c", &user.to_string()).expect_status(201)));
        api.advance(0);
        (name, server)
    });
    for ((own, server), ledger) in
        servers.iter().flat_map(|server| ["short.db", "long.db"].map(|ledger| (server, ledger)))
    {
        let (data, to) = (server.folder().to_str().unwrap(), path(&format!("{own}.dibs")));
        let output = run_dibs(&["backup", "--data", data, "--ledger", &path(ledger), "--to", &to]);
        let is_refused =
            crate::support::commands::stderr(&output).contains("the ledger belongs to another installation");
        assert_eq!((output.status.success(), is_refused), (*own == ledger, *own != ledger), "{output:?}");
    }
    let restored = run_dibs(&["restore", &path("long.db.dibs"), "--data", &path("new")]);
    assert!(String::from_utf8_lossy(&restored.stdout).contains(&path("new/ledger.db")), "{restored:?}");
}

#[test]
fn a_backup_says_that_it_lacks_the_secret() {
    let secret = "ab".repeat(32);
    for flags in [&[][..], &["--secret", &secret]] {
        let server = Server::start(flags);
        let output = run_dibs(&["backup", "--data", server.folder().to_str().unwrap(), "--to", "-"]);
        let warns = String::from_utf8(output.stderr).unwrap().contains("lacks the secret");
        assert_eq!((output.status.code(), warns), (Some(0), !flags.is_empty()));
    }
}
