# shellcheck shell=bash
# Functions for the `<!-- run: -->` comments of all pages. Each session starts with this file.

# Starts a new `postgres` or `mariadb` on the port that a page names.
start_database() { # KIND PORT
  database start "$1" "/var/lib/docs-$1" && stop_database "$1" &&
    echo "$2" >"/var/lib/docs-$1/port" && database start "$1" "/var/lib/docs-$1"
}

stop_database() { # KIND
  database stop "/var/lib/docs-$1"
}

# Without `setsid`, the server stays in the session, and ends with it.
database() (
  PATH=/var/lib/docs-bin:$PATH
  mkdir -p /var/lib/docs-bin
  printf '#!/bin/sh\nexec "$@"\n' >/var/lib/docs-bin/setsid
  chmod 755 /var/lib/docs-bin/setsid
  "$REPOSITORY/interop/database" "$@"
)

# Prints the first code block in a language. The page `-` is the standard input.
first_block() { # PAGE LANGUAGE
  (cd "$REPOSITORY/docs" && awk -v start="\`\`\`$2" '$0 == start { on = 1; next } on && /^```/ { exit } on' "$1")
}

# Starts MariaDB at db.example, with the table and the user of first-coupon.md.
start_shop_database() {
  start_database mariadb 3306 || return
  echo 127.0.0.1 db.example >>/etc/hosts
  printf '[client]\nhost=127.0.0.1\nuser=root\n' >~/.my.cnf
  mysql -e 'DROP USER dibs; CREATE DATABASE shop' && eval "$(first_block first-coupon.md sh)"
}

wait_for_rows() { # NUMBER
  until [ "$(mysql shop -Ne 'SELECT count(*) FROM member_coupon')" = "$1" ]; do sleep 0.1; done
}

# Does the first step of production.md, and loads the admin key.
install_service() {
  id dibs || useradd --system dibs
  install "$(command -v dibs)" /usr/local/bin/
  cp "$REPOSITORY/deploy/dibs.service" /etc/systemd/system/
  DIBS_ADMIN_KEY=$(openssl rand -hex 16)
  export DIBS_ADMIN_KEY
  echo "DIBS_ADMIN_KEY=$DIBS_ADMIN_KEY" >/etc/dibs.env
}

# Starts the node of production.md.
install_production() {
  install_service && start_shop_database || return
  install -d -o dibs /etc/dibs
  echo change-me >/etc/dibs/db-password
  openssl rand -hex 32 >/etc/dibs/secret
  first_block first-coupon.md toml | sed '1i checkout_updates_conditionally = true' >/etc/dibs/table.toml
  first_block production.md toml >/etc/dibs.toml
  chown -R dibs: /etc/dibs && chmod -R go-rwx /etc/dibs
  systemctl start dibs && wait_for_unit
}

# Stands in for systemd. It runs the installed units of Dibs with their users, variables and capabilities.
# As with Type=exec, a start returns before the server is ready.
systemctl() { # (enable --now | disable --now | start | stop | restart | reload) UNIT | daemon-reload
  case "$1 ${*: -1}" in
  "enable dibs" | "start dibs") start_unit ;;
  "disable dibs" | "stop dibs") stop_unit ;;
  "restart dibs") stop_unit && start_unit ;;
  "reload dibs") kill -HUP "$unit_pid" ;;
  "start dibs-backup") run_backup_unit ;;
  "enable dibs-backup.timer") test -f /etc/systemd/system/dibs-backup.timer ;;
  "daemon-reload "*) ;;
  *) return 1 ;;
  esac
}

run_backup_unit() {
  # shellcheck disable=SC2046 # the setting is a list of words
  env -i PATH=/usr/local/bin:/usr/bin /usr/sbin/runuser -u "$(unit_setting User dibs-backup)" -- \
    $(unit_setting ExecStart dibs-backup) >~/backup.log 2>&1
}

start_unit() {
  local user capabilities=-all
  user=$(unit_setting User)
  if [ "$(unit_setting AmbientCapabilities)" = CAP_NET_BIND_SERVICE ]; then capabilities=+net_bind_service; fi
  install -d -m 700 -o "$user" "/var/lib/$(unit_setting StateDirectory)"

  # shellcheck disable=SC2046 # both settings are lists of words
  env -i $(cat "$(unit_setting EnvironmentFile)") setpriv --reuid "$user" --regid "$user" --init-groups \
    --inh-caps "$capabilities" --ambient-caps "$capabilities" $(unit_setting ExecStart) >~/unit.log 2>&1 &
  unit_pid=$!
}

# Waits as a reader does between two steps. Prints the log, and fails, if the server has ended.
wait_for_unit() {
  until curl -f -o /dev/null http://127.0.0.1:8080/readyz 2>/dev/null; do
    kill -0 "$unit_pid" || { cat ~/unit.log && return 1; }
    sleep 0.1
  done
}

stop_unit() {
  if kill "$unit_pid" 2>/dev/null; then wait "$unit_pid"; fi
}

unit_setting() { # NAME [UNIT]
  cat "/etc/systemd/system/${2:-dibs}.service"{,.d/*.conf} 2>/dev/null | sed -n "s/^$1=-\?//p" | tail -1
}

# Stands in for certbot. It makes a self-signed certificate that this session trusts, and runs the hook.
certbot() { # certonly --standalone -d HOST --deploy-hook COMMAND
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$4" \
    -addext "subjectAltName=DNS:$4" -addext basicConstraints=critical,CA:FALSE \
    -out ~/fullchain.pem -keyout ~/privkey.pem
  cat ~/fullchain.pem >>/etc/ssl/certs/ca-certificates.crt
  echo "127.0.0.1 $4" >>/etc/hosts
  RENEWED_LINEAGE=$HOME sh -c "$6"
}
