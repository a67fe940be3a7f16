package shop;

/** The signed-in member. In your shop, this is the principal of your login, usually a {@code UserDetails}. */
record LoginMember(long id) {}
