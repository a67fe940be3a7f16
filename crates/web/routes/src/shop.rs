//! What a shop's programs call: its checkout and tills redeem coupons, and its backend starts sagas.

pub(crate) mod checkout;
pub(crate) mod coupons;
pub(crate) mod guesses;
pub(crate) mod saga_view;
pub(crate) mod sagas;
pub(crate) mod stores;
