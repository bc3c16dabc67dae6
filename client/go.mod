module github.com/baton-db/baton/client

go 1.24

// Applications inherit these as minimum versions. Raise them only when the code needs it.
require (
	github.com/go-sql-driver/mysql v1.9.3
	golang.org/x/sys v0.30.0
)

require filippo.io/edwards25519 v1.1.1 // indirect
