//! The parser of streams.

use std::{
    assert_matches,
    io::{self, BufRead, BufReader, Read},
};

use dibs_backup::{BackupError, Reader, RestorePoint, Round, Step, Target, Writer};

use crate::server::temporary;

const FILE: &str = "t-0/00000000000000000000.log";

fn stream(steps: impl IntoIterator<Item = Step<'static>>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes);
    steps.into_iter().for_each(|step| writer.write(step).unwrap());
    bytes
}

fn every_step() -> Vec<u8> {
    stream([
        Step::Begin(Round::default()),
        Step::Keep { file: FILE, length: 10, tail: 7 },
        Step::Write { file: FILE, at: 10, bytes: b"records\n" },
        Step::Patch { file: "ledger.db", length: 3, crc: Some(1) },
        Step::Remove { file: "presses.state" },
        Step::RestorePoint(RestorePoint { id: "a".into(), time: 1 }),
    ])
}

/// Whether the stream is complete.
fn read(from: impl BufRead) -> Result<bool, BackupError> {
    let mut reader = Reader::new(from)?;
    while reader.next_step()?.is_some() {}
    Ok(reader.is_complete() || reader.was_followed())
}

#[test]
fn no_changed_bit_and_no_early_end_passes() {
    let bytes = every_step();
    assert!(read(&bytes[..]).unwrap());
    for at in 0..bytes.len() {
        assert!(!matches!(read(&bytes[..at]), Ok(true)), "cut at {at}");
        for bit in 0..8 {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << bit;
            assert!(!matches!(read(&changed[..]), Ok(true)), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn no_missing_or_repeated_part_passes() {
    let (bytes, mut random) = (every_step(), fastrand::Rng::with_seed(7));
    let lines: Vec<usize> = (1..=bytes.len()).filter(|at| bytes[at - 1] == b'\n').collect();
    for case in 0..2_000 {
        let mut position =
            || if case % 2 == 0 { *random.choice(&lines).unwrap() } else { random.usize(1..bytes.len()) };
        let changed = [&bytes[..position()], &bytes[position()..]].concat();
        assert!(changed == bytes || !matches!(read(&changed[..]), Ok(true)), "case {case}");
    }
}

#[test]
fn an_endless_line_or_step_is_refused() {
    let first_format =
        b"{\"dibs-backup\":1}\n{\"append\":\"t-0/a\",\"at\":0,\"bytes\":9999999999,\"crc32c\":0}\n";
    let too_long = stream([Step::Write { file: FILE, at: 0, bytes: vec![0; (4 << 20) + 1].leak() }]);
    for beginning in [&b""[..], &every_step(), first_format, &too_long] {
        let endless = BufReader::new(beginning.chain(io::repeat(b'x')));
        assert_matches!(read(endless), Err(BackupError::Damaged(_)));
    }
}

#[test]
fn a_name_outside_the_data_is_refused() {
    for file in
        ["../x", "/x", "t-0/../../x", "copy.state", "copy.restored", "copy.ready/copy.plan", ".lock", ""]
    {
        assert_matches!(read(&stream([Step::Remove { file }])[..]), Err(BackupError::Damaged(_)), "{file}");
    }
}

#[test]
fn only_a_followed_stream_may_end_in_a_round() {
    let begin = || Step::Begin(Round { follows: true, ..Round::default() });
    assert!(!read(&stream([begin()])[..]).unwrap());
    assert!(read(&stream([begin(), Step::RestorePoint(RestorePoint::default()), begin()])[..]).unwrap());
    let joined = [stream([begin(), Step::RestorePoint(RestorePoint::default())]), every_step()].concat();
    assert!(!read(&joined[..joined.len() - 1]).unwrap());
}

/// The checksums are right, so the steps reach the folder.
#[test]
fn steps_in_any_order_and_with_any_numbers_cause_no_panic() {
    let (folder, mut random) = (temporary(), fastrand::Rng::with_seed(7));
    let mut target = Target::open(folder.path()).unwrap();
    for _ in 0..3_000 {
        let file = random.choice([FILE, "t-0/00000000000000000000.index", "ledger.db", "topics"]).unwrap();
        let number = random.choice([0, 0, 0, 3, 4, 1 << 40, u64::MAX]).unwrap();
        let after = target.last().map(|point| point.id.clone()).unwrap_or_default();
        let _ = target.apply(match random.u32(..40) {
            0..8 => Step::Begin(Round { after, names_all_files: random.bool(), ..Round::default() }),
            8..14 => Step::Keep { file, length: number, tail: 0 },
            14..20 => Step::Patch { file, length: number, crc: random.bool().then_some(0) },
            20..36 => Step::Write { file, at: number, bytes: &b"abc"[..random.usize(..4)] },
            36..38 => Step::Remove { file },
            _ => Step::RestorePoint(RestorePoint { id: "a".into(), time: 0 }),
        });
        let length = std::fs::metadata(folder.path().join(file)).map_or(0, |file| file.len());
        assert!(length < 10, "{file} has {length} bytes that never arrived");
    }
    assert!(target.progress().reached > 10);
}
