module example.com/shop

go 1.27.0

require (
	github.com/golang-jwt/jwt/v5 v5.5.0
	github.com/standard-webhooks/standard-webhooks/libraries v1.4.2
)
