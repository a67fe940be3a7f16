//! Damage in the source is an error, and never a shorter copy.

use std::{assert_matches, fs, os::unix::fs::FileExt, path::Path};

use dibs_backup::{BackupError, Known, Source, Step};

use crate::server::{FIRST_LOG, Server, claims_of, restore, temporary};

/// The log files of the claims, in their order.
fn logs(data: &Path) -> Vec<std::path::PathBuf> {
    let files = data.join("dibs.claims-0").read_dir().unwrap().map(|entry| entry.unwrap().path());
    let mut logs: Vec<_> = files.filter(|path| path.extension().is_some_and(|end| end == "log")).collect();
    logs.sort();
    logs
}

fn overwrite(file: &Path, at: u64, bytes: &[u8]) {
    fs::File::options().write(true).open(file).unwrap().write_all_at(bytes, at).unwrap();
}

#[test]
fn each_kind_of_damage_ends_the_round_without_a_point() {
    type Damage = fn(&Path);
    let cases: [(&str, Damage); 8] = [
        ("a record", |data| overwrite(&data.join(FIRST_LOG), 70, b"X")),
        ("an offset", |data| overwrite(&data.join(FIRST_LOG), 7, &[9])),
        ("zeros", |data| overwrite(&logs(data)[2], 0, &[0; 100])),
        ("the first segment", |data| fs::remove_file(&logs(data)[0]).unwrap()),
        ("a segment in the middle", |data| fs::remove_file(&logs(data)[1]).unwrap()),
        ("the end, which the ledger has", |data| {
            fs::remove_file(data.join("recovery-point-offset-checkpoint")).unwrap();
            fs::remove_file(&logs(data)[2]).unwrap();
        }),
        ("an end that was durable", |data| {
            fs::write(data.join("events-0/00000000000000000000.log"), "").unwrap()
        }),
        ("a partition", |data| fs::remove_dir_all(data.join("events-0")).unwrap()),
    ];
    for (name, damage) in cases {
        let folder = temporary();
        let server = Server::start(folder.path());
        server.claim(5);
        (0..3).for_each(|_| server.issue());
        server.claim(50);
        (0..2).for_each(|_| server.issue());
        damage(&server.stop());
        let result = Source::new(folder.path(), None, Known::default()).round(&mut |step| {
            assert!(!matches!(step, Step::RestorePoint(_)), "{name}");
            Ok(())
        });
        assert_matches!(result, Err(BackupError::DamagedLog { .. }), "{name}: {result:?}");
    }
}

#[test]
fn records_that_fill_the_zeros_after_the_cut_are_left_out() {
    let folder = temporary();
    let server = Server::start(&folder.path().join("data"));
    server.claim(2);
    (0..3).for_each(|_| server.issue());
    let events = server.folder.join("events-0/00000000000000000000.log");
    fs::File::options().write(true).open(events).unwrap().set_len(2_000).unwrap();
    let mut bytes = Vec::new();
    let mut writer = dibs_backup::Writer::new(&mut bytes);
    let sent = Source::new(&server.folder, None, Known::default()).round(&mut |step| {
        if matches!(step, Step::Begin(_)) {
            server.claim(1);
            (0..3).for_each(|_| server.issue());
        }
        writer.write(step)
    });
    sent.unwrap();
    assert!(restore(&bytes, &folder.path().join("copy")).unwrap());
    assert_eq!(claims_of(&folder.path().join("copy")).len(), 2);
}
