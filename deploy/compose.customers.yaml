# Adds the HTTPS port for customers to compose.database.yaml or compose.cluster.yaml. deploy/README.md has the commands.
x-dibs: &dibs
  environment:
    DIBS_PUBLIC_LISTEN: 0.0.0.0:8081
    DIBS_PUBLIC_URL: https://localhost:8443
    DIBS_PUBLIC_TLS_CERT: /run/secrets/customers.pem
    DIBS_PUBLIC_TLS_KEY: /run/secrets/customers.pem
    DIBS_JWT_HMAC_SECRET_FILE: /run/secrets/jwt-secret
    # The claim that holds the member's id. It must differ between the tokens of two members.
    DIBS_JWT_USER_CLAIM: sub
  secrets: [customers.pem, jwt-secret]

services:
  dibs1: *dibs
  dibs2: *dibs
  haproxy:
    environment:
      CUSTOMERS_PASS_THROUGH: 1
    ports:
      - 127.0.0.1:8443:8443

secrets:
  jwt-secret:
    file: ./secrets/jwt-secret
  customers.pem:
    file: ./secrets/customers.pem
