//! What staff do to a campaign that exists: stock, codes, links, pauses, draws and corrections.

pub(crate) mod brakes;
pub(crate) mod campaigns;
pub(crate) mod codes;
pub(crate) mod draw;
pub(crate) mod grants;
pub(crate) mod intake;
pub(crate) mod links;
pub(crate) mod missing_rows;
pub(crate) mod pauses;
pub(crate) mod take_over;
