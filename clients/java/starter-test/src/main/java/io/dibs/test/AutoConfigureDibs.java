package io.dibs.test;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/** Starts a {@link DibsTestServer} on the application's database, and points the bean {@link io.dibs.Dibs} to it. */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Inherited
public @interface AutoConfigureDibs {
    /** The mapping of your coupon table, such as {@code classpath:table.toml} or {@code file:dibs/table.toml}. */
    String couponTable() default "";

    /** Whether the server uses the application's database. Otherwise it writes its coupons to a temporary file. */
    boolean database() default true;

    /** The name of the {@code DataSource} bean. Defaults to the first one that is initialised. */
    String dataSource() default "";

    /** The time at which the server's clock starts, such as {@code 2026-05-01T09:00:00+09:00}. Defaults to the real time. */
    String clockStart() default "";

    /** Further flags of {@code dibs serve}. */
    String[] flags() default {};
}
