//! The state as bytes, for snapshots and the archive. A change of any [`Encoded`] type needs a new version of
//! the snapshot.
//!
//! Numbers have 64 bits, big-endian. A string is its length (32 bits) and its bytes. A list is its length and
//! its items.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};

use dibs_model::{CampaignId, Keys, Timestamp};

/// A part of the state that a snapshot contains.
pub(crate) trait Encoded: Sized {
    fn encode_into(&self, out: &mut Vec<u8>);
    /// Returns `None` if the bytes are too short or invalid.
    fn read(from: &mut Reader<'_>) -> Option<Self>;
}

/// Encodes a struct as its fields, in this order. It does not compile if a field is left out. A function
/// after `then` completes the struct that was read.
macro_rules! encode_fields {
    ($type:ident { $($field:ident),+ $(,)? } $(then $complete:path)?) => {
        impl $crate::encoding::Encoded for $type {
            fn encode_into(&self, out: &mut ::alloc::vec::Vec<u8>) {
                $($crate::encoding::Encoded::encode_into(&self.$field, out);)+
            }

            fn read(from: &mut $crate::encoding::Reader<'_>) -> Option<$type> {
                Some($type { $($field: from.read()?),+ })$(.map($complete))?
            }
        }
    };
}
pub(crate) use encode_fields;

/// Encodes an enum as its index in `ALL`.
macro_rules! encode_by_index {
    ($type:ident) => {
        impl $crate::encoding::Encoded for $type {
            fn encode_into(&self, out: &mut ::alloc::vec::Vec<u8>) {
                out.push($type::ALL.iter().position(|own| own == self).expect("ALL has every value") as u8);
            }

            fn read(from: &mut $crate::encoding::Reader<'_>) -> Option<$type> {
                $type::ALL.get(usize::from(from.read::<u8>()?)).copied()
            }
        }
    };
}
pub(crate) use encode_by_index;

pub(crate) struct Reader<'a> {
    /// The bytes that were not read yet.
    pub(crate) rest: &'a [u8],
    /// Seed of the hash tables that are made.
    pub(crate) seed: u64,
}

impl<'a> Reader<'a> {
    pub(crate) fn read<T: Encoded>(&mut self) -> Option<T> {
        T::read(self)
    }

    /// Reads a list, and passes each item on.
    pub(crate) fn read_each<T: Encoded>(&mut self, mut each: impl FnMut(T)) -> Option<()> {
        (0..self.read::<u64>()?).try_for_each(|_| self.read().map(&mut each))
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        Some(*first)
    }

    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = u32::from_be_bytes(self.array()?);
        self.rest.split_off(..len as usize)
    }

    pub(crate) fn text(&mut self) -> Option<&'a str> {
        core::str::from_utf8(self.bytes()?).ok()
    }
}

pub(crate) fn encode_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

impl Encoded for u8 {
    fn encode_into(&self, out: &mut Vec<u8>) {
        out.push(*self);
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.array().map(u8::from_be_bytes)
    }
}

impl Encoded for bool {
    fn encode_into(&self, out: &mut Vec<u8>) {
        u8::from(*self).encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        Some(from.read::<u8>()? == 1)
    }
}

impl Encoded for u64 {
    fn encode_into(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_be_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.array().map(u64::from_be_bytes)
    }
}

impl Encoded for u32 {
    fn encode_into(&self, out: &mut Vec<u8>) {
        u64::from(*self).encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.read::<u64>()?.try_into().ok()
    }
}

impl Encoded for i64 {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.cast_unsigned().encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<i64> {
        from.read().map(u64::cast_signed)
    }
}

impl Encoded for Timestamp {
    fn encode_into(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.0.to_be_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.array().map(i64::from_be_bytes).map(Timestamp)
    }
}

impl Encoded for Box<str> {
    fn encode_into(&self, out: &mut Vec<u8>) {
        encode_bytes(out, self.as_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.text().map(Box::from)
    }
}

impl Encoded for CampaignId {
    fn encode_into(&self, out: &mut Vec<u8>) {
        encode_bytes(out, self.as_str().as_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        CampaignId::new(from.text()?).ok()
    }
}

impl<A: Encoded, B: Encoded> Encoded for (A, B) {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.0.encode_into(out);
        self.1.encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        Some((from.read()?, from.read()?))
    }
}

impl<A: Encoded, B: Encoded, C: Encoded> Encoded for (A, B, C) {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.0.encode_into(out);
        self.1.encode_into(out);
        self.2.encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<(A, B, C)> {
        Some((from.read()?, from.read()?, from.read()?))
    }
}

impl<T: Encoded> Encoded for Option<T> {
    fn encode_into(&self, out: &mut Vec<u8>) {
        self.is_some().encode_into(out);
        self.iter().for_each(|value| value.encode_into(out));
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        if from.read()? { from.read().map(Some) } else { Some(None) }
    }
}

impl<T: Encoded> Encoded for Vec<T> {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.len() as u64).encode_into(out);
        self.iter().for_each(|item| item.encode_into(out));
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.read::<VecDeque<T>>().map(Vec::from)
    }
}

impl<T: Encoded> Encoded for VecDeque<T> {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.len() as u64).encode_into(out);
        self.iter().for_each(|item| item.encode_into(out));
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        let mut list = VecDeque::new();
        from.read_each(|item| list.push_back(item))?;
        Some(list)
    }
}

impl<T: Encoded + Ord> Encoded for BTreeSet<T> {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.len() as u64).encode_into(out);
        self.iter().for_each(|item| item.encode_into(out));
    }

    fn read(from: &mut Reader<'_>) -> Option<BTreeSet<T>> {
        Vec::read(from).map(BTreeSet::from_iter)
    }
}

impl Encoded for Keys {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.len() as u64).encode_into(out);
        for text in self.iter().flat_map(<[&str; 2]>::from) {
            encode_bytes(out, text.as_bytes());
        }
    }

    fn read(from: &mut Reader<'_>) -> Option<Keys> {
        (0..from.read::<u64>()?).map(|_| Some((from.text()?, from.text()?))).collect()
    }
}

impl<K: Encoded + Ord, V: Encoded> Encoded for BTreeMap<K, V> {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (self.len() as u64).encode_into(out);
        for (key, value) in self {
            key.encode_into(out);
            value.encode_into(out);
        }
    }

    fn read(from: &mut Reader<'_>) -> Option<Self> {
        let mut map = BTreeMap::new();
        from.read_each(|(key, value)| drop(map.insert(key, value)))?;
        Some(map)
    }
}
