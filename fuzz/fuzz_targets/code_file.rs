//! Reads arbitrary bytes as a file of codes, and as the parts of a workbook. Nothing may panic, and a refusal
//! must stay short.

#![no_main]

use std::io::{Cursor, Write};

use dibs_sheets::{Answers, CodeFile, CodeFileOptions};
use libfuzzer_sys::fuzz_target;
use zip::{CompressionMethod, ZipWriter, write::SimpleFileOptions};

/// A zero byte ends each part. Random bytes would hardly ever pass the checksums of an archive.
fn workbook(data: &[u8]) -> Vec<u8> {
    let fixed: [(&str, &[u8]); 2] = [
        ("xl/workbook.xml", br#"<sheet name="S" id="a"/>"#),
        ("xl/_rels/workbook.xml.rels", br#"<Relationship Id="a" Type="worksheet" Target="sheet.xml"/>"#),
    ];
    let given = ["xl/sheet.xml", "xl/sharedStrings.xml", "xl/styles.xml"]
        .into_iter()
        .zip(data.split(|byte| *byte == 0));
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, xml) in fixed.into_iter().chain(given) {
        zip.start_file(path, SimpleFileOptions::default().compression_method(CompressionMethod::Stored))
            .unwrap();
        zip.write_all(xml).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fuzz_target!(|data: &[u8]| {
    for file in [data, &workbook(data)] {
        match CodeFile::read(file, &CodeFileOptions::default(), &Answers::default()) {
            Ok(file) => assert!(file.codes().all(|code| code.is_ascii() && !code.is_empty())),
            Err(why) => assert!(why.to_string().len() < 5_000),
        }
    }
});
