package probe

import (
	"context"
	"database/sql"

	"github.com/baton-db/baton/internal/core/gtid"
)

// PositionReader reads the GTID position of another node's server over one connection. The probe
// account needs no privilege for that.
type PositionReader struct {
	query   string
	dialer  *greetingDialer
	pool    *sql.DB
	openErr error // the error from opening the connection pool
}

// NewPositionReader returns a reader for a server of the given flavor. It does not connect yet.
func NewPositionReader(t Target, flavor string) *PositionReader {
	r := &PositionReader{query: "SELECT @@global.gtid_binlog_state", dialer: new(greetingDialer)}
	if flavor == "mysql" {
		r.query = "SELECT @@global.gtid_executed"
	}
	r.pool, r.openErr = openPool(t, r.dialer)
	return r
}

// Read returns the GTID set of the server's binary log. The set is valid only if the result's class
// is ClassOK.
func (r *PositionReader) Read(ctx context.Context) (position gtid.Set, result Result) {
	var text string
	err := r.openErr
	if err == nil {
		err = r.pool.QueryRowContext(ctx, r.query).Scan(&text)
	}
	if err == nil {
		position, err = gtid.Parse(text)
	}
	result.Class, result.Detail = classifyProbeError(err)
	return position, result
}

// Close closes the connection.
func (r *PositionReader) Close() {
	if r.pool != nil {
		r.pool.Close()
	}
	r.dialer.closeWaitingConn()
}
