//! No file needs more than 256 MB. Each test runs itself again in a process of its own, with the allocator of
//! the program.

#![cfg(target_os = "linux")]

use std::{
    io::{Cursor, Write},
    process::Command,
};

use dibs_sheets::{Answers, CodeFile, CodeFileOptions};
use proptest::{collection::vec, prelude::*, sample::select, test_runner::TestRunner};
use zip::{ZipWriter, write::SimpleFileOptions};

/// It copies a large buffer that grows, where the allocator of the system moves its pages.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Address space. The allocator reserves much more than it uses.
const ADDRESS_KIB: usize = 2 << 20;
/// Peak of the resident memory, with 32 MB for the program and the file.
const CAP_KIB: usize = (256 + 32) * 1_000_000 / 1_024;
const MIB: usize = 1 << 20;
const TYPES: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const SHEET: &str = "xl/sheet.xml";
const SHARED: &str = "xl/sharedStrings.xml";
const STYLES: &str = "xl/styles.xml";
const MAIN: &str = "xl/workbook.xml";
const LINKS: &str = "xl/_rels/workbook.xml.rels";

fn under_cap(name: &str, test: fn()) {
    if std::env::var_os("UNDER_CAP").is_some() {
        test();
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1).unwrap();
        return assert!(peak.parse::<usize>().unwrap() <= CAP_KIB, "{peak} KiB");
    }
    let output = Command::new("sh")
        .args([
            "-c",
            &format!(r#"ulimit -c 0 && ulimit -v {ADDRESS_KIB} && exec "$0" --exact {name} --nocapture"#),
        ])
        .arg(std::env::current_exe().unwrap())
        .env("UNDER_CAP", "1")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && printed.contains("1 passed"), "{printed}");
}

/// A text, and how often it stands in a row.
type Run<'a> = (&'a str, usize);

/// A workbook with one code, and with these runs inside the root of one part.
fn workbook(part: &str, runs: &[Run<'_>]) -> Vec<u8> {
    let link =
        |kind: &str, to: &str| format!(r#"<Relationship Id="{kind}" Type="{TYPES}/{kind}" Target="{to}"/>"#);
    let parts = [
        ("_rels/.rels", "Relationships", link("officeDocument", MAIN)),
        (MAIN, "workbook", r#"<sheets><sheet name="S" id="worksheet"/></sheets>"#.into()),
        (LINKS, "Relationships", link("worksheet", "sheet.xml")),
        (SHARED, "sst", format!("<si><t>A-1</t></si><si><t>{}</t></si>", "terms of use ".repeat(2_500))),
        (STYLES, "styleSheet", String::new()),
        (SHEET, "sheetData", r#"<row><c t="s"><v>0</v></c></row>"#.into()),
    ];
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    for (path, root, xml) in parts {
        zip.start_file(path, SimpleFileOptions::default().compression_level(Some(1))).unwrap();
        write!(zip, r#"<{root} uniqueCount="4000000000">{xml}"#).unwrap();
        for (text, count) in runs.iter().filter(|_| path == part) {
            let at_once = (MIB / text.len()).clamp(1, *count);
            let block = text.repeat(at_once);
            (0..count / at_once).for_each(|_| zip.write_all(block.as_bytes()).unwrap());
        }
        write!(zip, "</{root}>").unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn read(bytes: &[u8]) -> String {
    let answer = CodeFile::read(bytes, &CodeFileOptions::default(), &Answers::default())
        .map_or_else(|why| why.to_string(), |file| file.to_string());
    assert!(answer.len() < 5_000, "{} bytes: {answer:.300}", answer.len());
    answer
}

#[test]
fn each_part_of_a_workbook_has_a_limit() {
    under_cap("each_part_of_a_workbook_has_a_limit", || {
        let text = format!("<si><t>{}</t></si>", "x".repeat(200));
        let far = r#"<row><c t="s"><v>0</v></c><c r="IV1"><v>1</v></c></row>"#;
        let cases: [(&str, &[Run<'_>], &str); 10] = [
            (SHEET, &[(r#"<row><c t="s"><v>1</v></c></row>"#, 40_000)], "is not a code"),
            (SHEET, &[(far, 60_000)], "several columns"),
            (SHEET, &[("<row><c><v>", 1), ("1", 300 * MIB)], "1 MiB in one text"),
            (
                SHEET,
                &[("<row><c><is>", 1), ("<t>0123456789012345678901234567890123456789</t>", 60_000)],
                "1 MiB in one text",
            ),
            (SHEET, &[("<a>", 40 * MIB)], "nest too deeply"),
            (SHARED, &[(&text, 900_000)], "160 MiB of different texts"),
            (STYLES, &[("<cellXfs>", 1), ("<xf/>", MIB)], "100000 cell styles"),
            (MAIN, &[(r#"<sheet name="S" id="worksheet"/>"#, MIB)], "10000 parts"),
            (MAIN, &[(r#"<sheet name="S" id="worksheet"/>"#, 9_000)], "not clear which sheet"),
            (LINKS, &[(r#"<Relationship Id="a" Type="b" Target="c"/>"#, MIB)], "10000 parts"),
        ];
        for (part, runs, expected) in cases {
            let answer = read(&workbook(part, runs));
            assert!(answer.contains(expected), "{part} {expected}: {answer}");
        }
        let zip64 = [&b"PK\x06\x06"[..], &44_u64.to_le_bytes(), &[0; 12], &[0x7f; 32]].concat();
        assert!(read(&[workbook("", &[]), zip64].concat()).contains("10000 parts"));
    });
}

#[test]
fn each_shape_of_a_text_has_a_limit() {
    under_cap("each_shape_of_a_text_has_a_limit", || {
        let wide = format!("A-1{}B-1\n", ",".repeat(255));
        let cases: [(Run<'_>, &str); 6] = [
            (("A1\n", 3_000_000), "repeated codes: 2999999 (line 2, line 3"),
            ((&wide, 50_000), "several columns"),
            ((",", 16 * MIB), "1 MiB in one row"),
            (("A1,", 1_000), "256 columns"),
            (("\n", 16 * MIB), "no codes"),
            (("[", 16 * MIB), "is JSON"),
        ];
        for ((text, count), expected) in cases {
            let answer = read(text.repeat(count).as_bytes());
            assert!(answer.contains(expected), "{text:?}: {answer}");
        }
    });
}

#[test]
fn any_repeated_pieces_get_a_short_answer() {
    under_cap("any_repeated_pieces_get_a_short_answer", || {
        let pieces = vec![
            "<row>",
            "</row>",
            "<row r='18446744073709551615'/>",
            "<c>",
            "</c>",
            "<c t='s'><v>1</v></c>",
            "<c r='IV1'><v>1e-300</v></c>",
            "<row><c t='s'><v>1</v></c></row>",
            "<row><c><v>18446744073709551615</v></c></row>",
            "<v>",
            "<t>",
            "</t>",
            "<si>",
            "</si>",
            "<si/>",
            "<col min='0' max='99999' hidden='1'/>",
            "<cellXfs>",
            "<xf/>",
            "<sheet name='a' id='worksheet'/>",
            "<!--",
            "<![CDATA[",
            "&#x41;",
            "_x",
            "김",
            "A-1",
            ",",
            "\t",
            "\"",
            " ",
            "\n",
            "\r",
            "\0",
            "합계",
            "code",
        ];
        let runs = vec((select(pieces), select(vec![1, 1, 2, 300, 12_000])), 1..8);
        let parts = select(vec![SHEET, SHEET, SHARED, STYLES, MAIN, ""]);
        let config = ProptestConfig {
            cases: dibs_cases::count(150),
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let result = TestRunner::new(config).run(&(parts, runs), |(part, runs)| {
            let text =
                || runs.iter().map(|(text, count)| text.repeat(*count)).collect::<String>().into_bytes();
            read(&if part.is_empty() { text() } else { workbook(part, &runs) });
            Ok(())
        });
        result.unwrap();
    });
}
