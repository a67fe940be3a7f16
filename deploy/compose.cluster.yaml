# A whole cluster on one machine: 3 Kafka nodes, PostgreSQL, 2 Dibs nodes, a load balancer and monitoring.
# It shows how the parts work together. A production cluster needs a machine for each Kafka node and each Dibs node.
name: dibs-cluster

x-kafka: &kafka
  image: apache/kafka:4.4.0
  restart: always
  stop_grace_period: 60s

x-kafka-environment: &kafka-environment
  CLUSTER_ID: ZGlicy1jb21wb3NlLTAwMQ
  # Without this variable, the image would derive the listeners from the advertised ones, and omit the controller's.
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093

x-dibs: &dibs
  image: dibs
  environment:
    DIBS_LOG: kafka://kafka1:9092,kafka2:9092,kafka3:9092
    DIBS_LEDGER: postgres://dibs@postgres/dibs
    DIBS_LEDGER_PASSWORD_FILE: /run/secrets/ledger-password
    DIBS_SECRET_FILE: /run/secrets/dibs-secret
    DIBS_ISSUE_RATE: 2000/s
    DIBS_ADMIN_KEY: ${DIBS_ADMIN_KEY:?deploy/README.md explains how to create it}
  secrets: [dibs-secret, ledger-password]
  depends_on:
    topics:
      condition: service_completed_successfully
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
  kafka1:
    <<: *kafka
    environment:
      <<: *kafka-environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:9092
    volumes:
      - ./kafka.properties:/mnt/shared/config/server.properties:ro
      - kafka1:/var/lib/kafka/data
  kafka2:
    <<: *kafka
    environment:
      <<: *kafka-environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka2:9092
    volumes:
      - ./kafka.properties:/mnt/shared/config/server.properties:ro
      - kafka2:/var/lib/kafka/data
  kafka3:
    <<: *kafka
    environment:
      <<: *kafka-environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka3:9092
    volumes:
      - ./kafka.properties:/mnt/shared/config/server.properties:ro
      - kafka3:/var/lib/kafka/data

  # Creates the topics, then exits. It retries until all three Kafka nodes are up.
  topics:
    image: apache/kafka:4.4.0
    depends_on: [kafka1, kafka2, kafka3]
    volumes:
      - ./create-topics:/create-topics:ro
    entrypoint: [bash, -c]
    command:
      - >-
        until bash /create-topics /opt/kafka/bin/kafka-topics.sh --create --bootstrap-server kafka1:9092;
        do sleep 1; done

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

  dibs1:
    <<: *dibs
    # Only one service builds the image. Two builds of one name can collide.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    volumes:
      - dibs1:/var/lib/dibs
  dibs2:
    <<: *dibs
    pull_policy: never
    volumes:
      - dibs2:/var/lib/dibs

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

  prometheus:
    image: prom/prometheus:v3.5.0
    ports:
      - 127.0.0.1:9090:9090
    volumes:
      - ./monitoring/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    restart: always

  grafana:
    image: grafana/grafana:12.1.0
    ports:
      - 127.0.0.1:3000:3000
    environment:
      # Everyone on this machine can view the dashboard, and nobody can log in.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dibs/dashboard.json
    volumes:
      - ./monitoring/grafana-datasource.yaml:/etc/grafana/provisioning/datasources/dibs.yaml:ro
      - ./monitoring/grafana-provider.yaml:/etc/grafana/provisioning/dashboards/dibs.yaml:ro
      - ./monitoring/dashboard.json:/etc/dibs/dashboard.json:ro
    restart: always

secrets:
  dibs-secret:
    file: ./secrets/dibs-secret
  ledger-password:
    file: ./secrets/ledger-password

volumes:
  kafka1:
  kafka2:
  kafka3:
  postgres:
  # Copies of the log. You can delete them: the nodes then read the log again.
  dibs1:
  dibs2:
  prometheus:
