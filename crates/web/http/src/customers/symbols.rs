//! A string as a QR code and as a barcode. The server makes them, so that the event page needs no library.

use axum::Json;
use barcoders::sym::code128::Code128;
use dibs_api::coupons::{Symbol, SymbolText, Symbols};
use qrcodegen::{QrCode, QrCodeEcc};

use crate::wire::{
    extract::{Body, parse},
    problem::Problem,
};

/// Longest text of a barcode. Bars of a longer one would be too thin on a phone.
const BARCODE_BYTES: usize = 40;
/// Empty modules around a QR code (ISO/IEC 18004), and beside a barcode (ISO/IEC 15417).
const QR_MARGIN: usize = 4;
const BARCODE_MARGIN: usize = 10;

/// `POST /v1/symbols`. The text is in the body, because logs would keep a coupon code in an address.
pub async fn make(Body(body): Body) -> Result<Json<Symbols>, Problem> {
    let SymbolText { text } = parse(&body)?;
    let qr = (1..=SymbolText::BYTES).contains(&text.len()).then(|| qr_code(&text)).flatten();
    let qr = qr.ok_or_else(|| Problem::invalid(format!("text must be 1 to {} bytes", SymbolText::BYTES)))?;
    Ok(Json(Symbols { qr, barcode: barcode(&text) }))
}

fn qr_code(text: &str) -> Option<Symbol> {
    let code = QrCode::encode_text(text, QrCodeEcc::Medium).ok()?;
    let row = |y: i32| {
        let modules: Vec<u8> = (0..code.size()).map(|x| code.get_module(x, y).into()).collect();
        path_of(&modules, QR_MARGIN, QR_MARGIN + y as usize)
    };
    Some(Symbol { width: code.size() as usize + 2 * QR_MARGIN, path: (0..code.size()).map(row).collect() })
}

/// Code 128. Its set C has two digits in a symbol, and its set B a character.
fn barcode(text: &str) -> Option<Symbol> {
    const SET_B: char = 'Ɓ';
    const SET_C: char = 'Ć';
    if text.len() > BARCODE_BYTES || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    let is_number = text.len() > 3 && text.bytes().all(|byte| byte.is_ascii_digit());
    let (single, pairs) = text.split_at(if is_number { text.len() % 2 } else { text.len() });
    let parts = [(SET_B, single), (SET_C, pairs)].into_iter().filter(|(_, part)| !part.is_empty());
    let modules =
        Code128::new(parts.map(|(set, part)| format!("{set}{part}")).collect::<String>()).ok()?.encode();
    Some(Symbol { width: modules.len() + 2 * BARCODE_MARGIN, path: path_of(&modules, BARCODE_MARGIN, 0) })
}

/// A rectangle for each run of dark modules in a row.
fn path_of(modules: &[u8], left: usize, top: usize) -> String {
    let (mut path, mut x) = (String::new(), left);
    for run in modules.chunk_by(|a, b| a == b) {
        if run[0] == 1 {
            path += &format!("M{x} {top}h{0}v1h-{0}z", run.len());
        }
        x += run.len();
    }
    path
}
