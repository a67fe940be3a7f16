# Two Dibs nodes with their log in PostgreSQL, behind a load balancer. Kill one with `docker compose kill dibs1`.
# In production, each node has its own machine, and the database has a synchronous replica (docs/database-log.md).
name: dibs-database

x-dibs: &dibs
  image: dibs
  environment:
    DIBS_LOG: postgres://dibs@postgres/dibs
    DIBS_LEDGER_PASSWORD_FILE: /run/secrets/ledger-password
    DIBS_SECRET_FILE: /run/secrets/dibs-secret
    DIBS_ADMIN_KEY: ${DIBS_ADMIN_KEY:?deploy/README.md explains how to create it}
  secrets: [dibs-secret, ledger-password]
  depends_on:
    postgres:
      condition: service_healthy
  restart: always
  # The server answers open requests and writes the remaining coupons, for at most 10 s each.
  stop_grace_period: 30s
  ulimits:
    nofile: 65536
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  dibs1:
    <<: *dibs
    # A replica of the log. With it, a node notices that the database was restored from an older dump.
    volumes: [dibs1:/var/lib/dibs]
    # Only one service builds the image. Two builds of one name can collide.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
  dibs2:
    <<: *dibs
    pull_policy: never
    volumes: [dibs2:/var/lib/dibs]

  postgres:
    image: postgres:17-alpine
    environment:
      POSTGRES_USER: dibs
      POSTGRES_PASSWORD_FILE: /run/secrets/ledger-password
    secrets: [ledger-password]
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      # Over TCP: while the image initialises a new database, the server only listens on its socket.
      test: [CMD, pg_isready, --host=127.0.0.1, --username=dibs]
      interval: 2s
      start_period: 60s
    restart: always
    stop_grace_period: 60s

  haproxy:
    image: haproxy:3.2-alpine
    environment:
      FOLLOW_DNS: 1
    ports:
      - 127.0.0.1:8080:8080
    volumes:
      - ./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro
    restart: always
    # HAProxy derives its connection limit from this: about half as many connections.
    ulimits:
      nofile: 65536

secrets:
  dibs-secret:
    file: ./secrets/dibs-secret
  ledger-password:
    file: ./secrets/ledger-password

volumes:
  dibs1:
  dibs2:
  postgres:
