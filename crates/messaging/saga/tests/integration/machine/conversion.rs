//! Snapshots whose strings are replaced.

use dibs_saga::{LogRecord, Machine, TextPlace, runtime::convert_snapshots};

use crate::machine::log::{Log, machine};

fn sagas_of(first_user: &str) -> Machine {
    let mut log = Log::default();
    let mut machine = machine(&mut log, "[saga.s]\nstep = [{ name = \"pay\", command = \"payments\" }]");
    for (time, user) in (1..).zip([first_user, "lee"]) {
        let json = format!(r#"{{"campaign":"summer-sale","rank":{time},"user":"{user}"}}"#);
        log.append(time * 10, &LogRecord::start("s", &format!("s:{time}"), json.clone().into()));
        log.append(time * 10 + 5, &LogRecord::reply(&format!("s:{time}/pay/execute/1"), json.into()));
    }
    log.read(0, usize::MAX, |record| machine.apply(record, None));
    machine
}

#[test]
fn a_converted_snapshot_equals_that_of_the_converted_log() {
    let parts = sagas_of("kim").snapshot(100);
    let keys: Vec<String> = (0..parts.len()).map(|n| format!("5-1-{n}-{}", parts.len())).collect();
    let incomplete = ("3-1-0-2".to_owned(), b"kim".to_vec());
    let records = keys.iter().cloned().zip(parts).chain([incomplete]).collect();
    let mut rename = |_: TextPlace<'_>, text: &[u8]| {
        Some(String::from_utf8_lossy(text).replace("kim", "somebody").into_bytes())
    };
    let converted = convert_snapshots(records, &mut rename).unwrap();
    assert_eq!(converted.len(), keys.len());
    let joined: Vec<u8> = keys.iter().flat_map(|key| converted[key].clone()).collect();
    assert_eq!(joined, sagas_of("somebody").snapshot(100).concat());
}

#[test]
fn records_replace_texts_as_a_converted_log_does() {
    let (mut machine, mut log) = (sagas_of("kim"), Log::default());
    for _ in 0..machine.next_offset() {
        log.append(0, &LogRecord::tick());
    }
    machine.texts(&mut |place, text| {
        log.append(
            0,
            &LogRecord::replace(place, String::from_utf8_lossy(text).replace("kim", "somebody").into()),
        );
        log.append(0, &LogRecord::replace(place, b"no JSON".into()));
    });
    log.read(0, usize::MAX, |record| machine.apply(record, None));
    let texts = |machine: &Machine| {
        let mut texts = Vec::new();
        machine.texts(&mut |_, text| texts.push(String::from_utf8_lossy(text).into_owned()));
        texts
    };
    assert_eq!(texts(&machine), texts(&sagas_of("somebody")));
    assert_eq!(texts(&machine).iter().filter(|text| text.contains("somebody")).count(), 3);
}
