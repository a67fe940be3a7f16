//! The names of the pre-launch checks.

names! {
    /// What is checked.
    CheckName {
        Opening = "opening", Codes = "codes", Clock = "clock", Disk = "disk", Database = "database", Claimers = "claimers",
        Log = "log", Events = "events", Page = "page", Certificate = "certificate", CouponTable = "coupon_table",
        Cancellation = "cancellation", Login = "login", Beacon = "beacon", Issuing = "issuing", Backup = "backup",
        Link = "link", SignIn = "sign_in", Confirmation = "confirmation", Intake = "intake",
        Withheld = "withheld", Nodes = "nodes", Pace = "pace", TokenLifetime = "token_lifetime", Tasks = "tasks",
        Durability = "durability", Outbox = "outbox",
    }
}
