# One Dibs node with its embedded log and an SQLite ledger. See README.md for the commands.
name: dibs
services:
  dibs:
    image: dibs
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      DIBS_ADMIN_KEY: ${DIBS_ADMIN_KEY:?deploy/README.md explains how to create it}
    ports:
      - 127.0.0.1:8080:8080
    volumes:
      - data:/var/lib/dibs
    restart: always
    # The server answers open requests and writes the remaining coupons, for at most 10 s each.
    stop_grace_period: 30s
    ulimits:
      nofile: 65536
    read_only: true
    # SQLite sorts large results here.
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
volumes:
  # Contains the log and the secret. Back it up.
  data:
