//! Gives out coupons without Dibs. This is the code that oversells.

use crate::clients::database::Database;

pub(crate) fn claim(db: &mut Database, member: i64, stock: i64) -> anyhow::Result<()> {
    if db.count("counted_coupon")? < stock {
        // Other requests have counted too by now, and have seen the same number.
        db.execute("INSERT INTO counted_coupon (member_id) VALUES (?)", &[member.into()])?;
    }
    Ok(())
}
