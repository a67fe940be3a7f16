//! Checks a draw: whether its beacon has signed the seed, and whether the wins have the drawn order. docs/draw.md explains both.

use std::collections::HashMap;

use bls12_381::{
    G1Affine, G1Projective, G2Affine,
    hash_to_curve::{ExpandMsgXmd, HashToCurve},
    pairing,
};
use data_encoding::HEXLOWER;
use dibs_api::campaigns::Verification;
use dibs_decide::draw::{QUANTITY, QUOTA, score, seed_of, signature_bytes};
use dibs_model::Beacon;
use sha2_for_bls::{Digest, Sha256};

/// Domain of drand's scheme `bls-unchained-g1-rfc9380`.
const DOMAIN: &[u8] = b"BLS_SIG_BLS12381G1_XMD:SHA-256_SSWU_RO_NUL_";

/// Tells who has signed a seed. Takes some milliseconds.
pub fn verify_seed(beacon: Beacon<'_>, round: u64, seed: &str, signature: &str) -> Verification {
    let is_its_seed = seed_of(signature).is_some_and(|signed| signed == seed);
    match is_its_seed && is_signed(beacon.key, round, signature) {
        true if beacon == Beacon::DRAND => Verification::Verified,
        true => Verification::OtherBeacon,
        false => Verification::NotVerified,
    }
}

/// The seed of a round, if this is the beacon's signature for it.
pub fn signed_seed(beacon: Beacon<'_>, round: u64, signature: &str) -> Option<String> {
    seed_of(signature).filter(|_| is_signed(beacon.key, round, signature))
}

/// The message of a round is the SHA-256 of its number.
fn is_signed(key: &str, round: u64, signature: &str) -> bool {
    let Some((key, signature)) = points(key, signature) else { return false };
    let message = Sha256::digest(round.to_be_bytes());
    let point = <G1Projective as HashToCurve<ExpandMsgXmd<Sha256>>>::hash_to_curve([message], DOMAIN);
    pairing(&signature, &G2Affine::generator()) == pairing(&point.into(), &key)
}

/// Decodes points of the right groups. Rejects the identity as a key, because it has the same signature for every round.
fn points(key: &str, signature: &str) -> Option<(G2Affine, G1Affine)> {
    let key = HEXLOWER.decode(key.as_bytes()).ok()?.try_into().ok()?;
    let key = G2Affine::from_compressed(&key).into_option().filter(|key| !bool::from(key.is_identity()))?;
    Some((key, G1Affine::from_compressed(&signature_bytes(signature)?).into_option()?))
}

/// Compares wins with the order that a seed gives to the public list.
pub struct OrderCheck<'a> {
    /// The place of each entry, from 1, and the rest of its line.
    entries: HashMap<&'a str, (usize, &'a str)>,
    /// The entries that win with the draw, in the order of their ranks.
    winners: Vec<&'a str>,
    /// For each combination of choice and quantity, the position of its last win.
    last_places: HashMap<&'a str, usize>,
}

impl<'a> OrderCheck<'a> {
    /// Computes the order. `winners` counts only for a list without quotas, whose entries all ask for the same.
    pub fn new(seed: &str, lines: impl Iterator<Item = &'a str>, winners: u64) -> OrderCheck<'a> {
        let split = |line: &'a str| line.split_once(' ').unwrap_or((line, ""));
        let (quotas, mut order): (Vec<_>, Vec<_>) = lines.map(split).partition(|(first, _)| *first == QUOTA);
        order.sort_by_cached_key(|(entry, _)| score(seed, entry));
        let mut quotas = Quotas::new(quotas.into_iter().map(|(_, rest)| split(rest)));
        let most = if quotas.units.is_empty() { winners as usize } else { usize::MAX };
        let served = order.iter().filter_map(|(entry, params)| quotas.take(params).then_some(*entry));
        let winners = served.take(most).collect();
        let entries =
            order.into_iter().zip(1..).map(|((entry, params), place)| (entry, (place, params))).collect();
        OrderCheck { entries, winners, last_places: HashMap::new() }
    }

    /// Number of entries.
    pub fn entries(&self) -> usize {
        self.entries.len()
    }

    /// Number of entries that win with the draw.
    pub fn winners(&self) -> u64 {
        self.winners.len() as u64
    }

    /// Whether the next win, in the order of ranks, fits the draw. `entry` is `None` if its claim came after the last attempt.
    ///
    /// The winners of the draw have the first ranks. Later wins with the same parameters keep the order, but skip users who left.
    pub fn accept(&mut self, rank: u64, entry: Option<&str>) -> bool {
        let drawn = (rank as usize).checked_sub(1).and_then(|index| self.winners.get(index));
        let Some(entry) = entry else { return drawn.is_none() };
        let Some(&(place, params)) = self.entries.get(entry) else { return false };
        let previous = self.last_places.insert(params, place).unwrap_or(0);
        drawn.map_or_else(
            || place > previous && (!params.is_empty() || place as u64 >= rank),
            |drawn| *drawn == entry,
        )
    }
}

/// The lines of a list that say how many units there are.
struct Quotas<'a> {
    /// The words that an entry must contain for each quota to apply.
    values: Vec<&'a str>,
    units: Vec<u64>,
    /// Cache of the quotas that apply to a choice.
    by_params: HashMap<&'a str, Vec<usize>>,
}

impl<'a> Quotas<'a> {
    fn new(lines: impl Iterator<Item = (&'a str, &'a str)>) -> Quotas<'a> {
        let (units, values) = lines.map(|(units, values)| (units.parse().unwrap_or(0_u64), values)).unzip();
        Quotas { values, units, by_params: HashMap::new() }
    }

    /// Subtracts the quantity of an entry from each quota that applies, if all of them have enough units.
    fn take(&mut self, params: &'a str) -> bool {
        let (values, quantity) = params.rsplit_once(QUANTITY).unwrap_or(("", ""));
        let quantity = quantity.trim_start_matches('=').parse().unwrap_or(1);
        let applies = |quota: &usize| {
            self.values[*quota].split_whitespace().all(|word| values.split(' ').any(|own| own == word))
        };
        let quotas =
            self.by_params.entry(params).or_insert_with(|| (0..self.units.len()).filter(applies).collect());
        let fits = quotas.iter().all(|quota| self.units[*quota] >= quantity);
        if fits {
            quotas.iter().for_each(|quota| self.units[*quota] -= quantity);
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rounds 123 and 1000, as drand has published them.
    const ROUND_123: &str =
        "b75c69d0b72a5d906e854e808ba7e2accb1542ac355ae486d591aa9d43765482e26cd02df835d3546d23c4b13e0dfc92";
    const ROUND_1000: &str =
        "b44679b9a59af2ec876b1a6b1ad52ea9b1615fc3982b19576350f93447cb1125e342b73a8dd2bacbe47e4b6b63ed5e39";
    const RANDOMNESS_1000: &str = "fe290beca10872ef2fb164d2aa4442de4566183ec51c56ff3cd603d930e54fdd";

    #[test]
    fn a_published_signature_verifies_only_its_own_round_and_seed() {
        let verify = |round, seed| verify_seed(Beacon::DRAND, round, seed, ROUND_1000);
        assert_eq!(verify(1000, RANDOMNESS_1000), Verification::Verified);
        assert_eq!(verify(1001, RANDOMNESS_1000), Verification::NotVerified);
        assert_eq!(verify(1000, "0123456789abcdef"), Verification::NotVerified);
        assert!(signed_seed(Beacon::DRAND, 123, ROUND_123).is_some());
        for wrong in ["", &ROUND_123[2..], &"f".repeat(96), &ROUND_123.to_uppercase()] {
            assert_eq!(signed_seed(Beacon::DRAND, 123, wrong), None, "{wrong}");
        }
    }

    /// An operator could otherwise choose the round, with a genesis time in the past.
    #[test]
    fn the_key_of_drand_with_other_times_is_another_beacon() {
        let shifted = format!("{}:1792803367:3", Beacon::DRAND.key);
        let found = verify_seed(Beacon::parse(&shifted).unwrap(), 1000, RANDOMNESS_1000, ROUND_1000);
        assert_eq!(found, Verification::OtherBeacon);
    }

    #[test]
    fn the_identity_is_no_key() {
        let identity = |digits: usize| format!("c{}", "0".repeat(digits - 1));
        assert!(!is_signed(&identity(192), 1, &identity(96)));
    }

    #[test]
    fn wins_must_follow_the_drawn_order() {
        let mut order = ["c#1", "c#2", "c#3", "c#4"];
        order.sort_by_key(|entry| score(RANDOMNESS_1000, entry));
        let [first, second, third, fourth] = order.map(Some);
        let is_accepted = |wins: &[Option<&str>]| {
            let mut check = OrderCheck::new(RANDOMNESS_1000, order.into_iter().rev(), 1);
            (1..).zip(wins).all(|(rank, entry)| check.accept(rank, *entry))
        };
        assert!(is_accepted(&[first, second, third]));
        assert!(is_accepted(&[first, fourth, None]), "two left the waitlist, and a late claim won");
        for wrong in [&[second][..], &[None], &[Some("c#9")], &[first, first], &[first, fourth, third]] {
            assert!(!is_accepted(wrong), "{wrong:?}");
        }
    }
}
