//! Patterns of generated coupon codes. Every `#` in a pattern stands for one secret symbol.

use alloc::{boxed::Box, string::String};
use core::fmt;

use crate::{Rank, limits};

/// The 32 symbols of generated codes (Crockford's base 32). I, L, O and U are missing because people confuse
/// them when they read a code aloud or from paper.
pub const SYMBOLS: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";

/// The symbol that a person means by a typed character: O is 0, and I and L are 1, in either case.
pub fn read_symbol(typed: u8) -> u8 {
    match typed.to_ascii_uppercase() {
        b'O' => b'0',
        b'I' | b'L' => b'1',
        other => other,
    }
}

/// The letters and digits of a code, in capitals. People take two codes for the same if these are equal.
pub fn simple_code(code: &str) -> impl Iterator<Item = char> {
    code.chars().filter(char::is_ascii_alphanumeric).map(|char| char.to_ascii_uppercase())
}

/// Bits per symbol.
pub const BITS_PER_SYMBOL: u32 = 5;

/// Average number of random guesses that it must take to hit a valid code.
pub const GUESSES_PER_CODE: u64 = 1 << 20;

/// A code pattern such as `SUMMER-####-####`: 1 to 64 characters with 1 to 12 `#`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pattern(Box<str>);

/// Why a code pattern is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// The pattern is empty or too long.
    #[error("a code pattern is 1 to {} characters long", limits::CODE_BYTES)]
    Length,
    /// The pattern contains a forbidden character.
    #[error("a code pattern has ASCII capital letters, digits, '-', '_' and '#', not {0:?}")]
    Character(char),
    /// The pattern has no `#` or more than twelve.
    #[error("a code pattern has 1 to 12 '#', this one has {0}")]
    Symbols(usize),
    /// The pattern has too few `#` for the stock, so codes could be guessed.
    #[error(
        "{symbols} '#' are too few for a stock of {stock}: one guess in fewer than a million would hit a \
         coupon; use at least {needed}"
    )]
    Guessable {
        /// Number of `#` in the pattern.
        symbols: usize,
        /// Number of coupons.
        stock: u64,
        /// Smallest sufficient number of `#`.
        needed: u32,
    },
}

impl Pattern {
    /// Validates and copies the pattern.
    pub fn new(text: &str) -> Result<Pattern, PatternError> {
        if text.is_empty() || text.len() > limits::CODE_BYTES {
            return Err(PatternError::Length);
        }
        let allowed = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || matches!(c, '-' | '_' | '#');
        if let Some(bad) = text.chars().find(|c| !allowed(*c)) {
            return Err(PatternError::Character(bad));
        }
        let pattern = Pattern(text.into());
        match pattern.symbols() {
            1..=12 => Ok(pattern),
            n => Err(PatternError::Symbols(n)),
        }
    }

    /// Checks that the codes of `stock` coupons cannot be guessed.
    pub fn check_stock(&self, stock: u64) -> Result<(), PatternError> {
        let bits = (stock.saturating_mul(GUESSES_PER_CODE)).next_power_of_two().trailing_zeros();
        if bits <= self.bits() {
            return Ok(());
        }
        let needed = bits.div_ceil(BITS_PER_SYMBOL);
        Err(PatternError::Guessable { symbols: self.symbols(), stock, needed })
    }

    /// Number of `#` in the pattern.
    pub fn symbols(&self) -> usize {
        self.0.bytes().filter(|b| *b == b'#').count()
    }

    /// Number of secret bits in a code, at most 60.
    pub fn bits(&self) -> u32 {
        self.symbols() as u32 * BITS_PER_SYMBOL
    }

    /// Highest rank with a unique code.
    pub fn max_rank(&self) -> Rank {
        Rank::try_from((1u64 << self.bits()) - 1).unwrap_or(Rank::MAX)
    }

    /// Appends the code with the secret number `value`. The most significant symbol comes first.
    pub fn fill(&self, value: u64, into: &mut String) {
        let mut left = self.bits();
        for c in self.0.chars() {
            if c == '#' {
                left -= BITS_PER_SYMBOL;
                into.push(char::from(SYMBOLS[(value >> left) as usize & 31]));
            } else {
                into.push(c);
            }
        }
    }

    /// Extracts the secret number from a code. Returns `None` if the code does not match the pattern. Ignores
    /// case, spaces, and the characters `-` and `_`, because people type a code without them. In the place
    /// of a `#`, it also accepts the letters of [`read_symbol`].
    pub fn parse(&self, code: &str) -> Option<u64> {
        let is_sign = |c: &u8| !matches!(c, b'-' | b'_' | b' ');
        let mut typed = code.bytes().filter(is_sign);
        let mut value = 0u64;
        for expected in self.0.bytes().filter(is_sign) {
            let c = typed.next()?.to_ascii_uppercase();
            if expected == b'#' {
                let symbol = SYMBOLS.iter().position(|s| *s == read_symbol(c))?;
                value = value << BITS_PER_SYMBOL | symbol as u64;
            } else if expected != c {
                return None;
            }
        }
        typed.next().is_none().then_some(value)
    }

    /// The pattern as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Pattern {
    /// A pattern with 60 secret bits.
    fn default() -> Self {
        Pattern("####-####-####".into())
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_reverses_fill() {
        let pattern = Pattern::new("SUMMER-####-####").unwrap();
        assert_eq!(pattern.bits(), 40);
        let mut code = String::new();
        pattern.fill(0x12_3456_789a, &mut code);
        assert_eq!(code, "SUMMER-28T5-CY4T");
        assert_eq!(pattern.parse(&code), Some(0x12_3456_789a));
        assert_eq!(pattern.parse("summer-28t5-cy4t"), Some(0x12_3456_789a));
        assert_eq!(pattern.parse("summer 28t5cy4t"), Some(0x12_3456_789a));
        assert_eq!(pattern.parse("SUMMER-28T5-CY4"), None);
        assert_eq!(pattern.parse("SUMMER-28T5-CY4T0"), None);
        assert_eq!(pattern.parse("SUMMER-28T5-CY4U"), None);
        assert_eq!(pattern.parse("WINTER-28T5-CY4T"), None);
    }

    #[test]
    fn letters_stand_for_digits_only_in_the_random_part() {
        let pattern = Pattern::new("OIL10-####").unwrap();
        let value = pattern.parse("OIL10-0110");
        assert_eq!(value, Some(0b1_00001_00000));
        for typed in ["OIL10-OILO", "oil10-oilo"] {
            assert_eq!(pattern.parse(typed), value, "{typed}");
        }
        for typed in ["01110-0110", "OILLO-0110"] {
            assert_eq!(pattern.parse(typed), None, "{typed}");
        }
    }

    #[test]
    fn check_stock_rejects_guessable_patterns() {
        assert!(Pattern::new("####").unwrap().check_stock(1).is_ok());
        assert_eq!(
            Pattern::new("####").unwrap().check_stock(1_000),
            Err(PatternError::Guessable { symbols: 4, stock: 1_000, needed: 6 })
        );
        assert!(Pattern::default().check_stock(limits::STOCK).is_ok());
        assert_eq!(Pattern::new("A-#").unwrap().max_rank(), 31);
        assert_eq!(Pattern::default().max_rank(), Rank::MAX);
        assert_eq!(Pattern::new("SUMMER"), Err(PatternError::Symbols(0)));
        assert_eq!(Pattern::new("a-####"), Err(PatternError::Character('a')));
    }
}
