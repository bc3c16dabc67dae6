package probe

import (
	"context"
	"database/sql"

	"github.com/baton-db/baton/internal/core/gtid"
)

// GTIDPositionReader reads the GTID position of another node's server over one connection. The probe
// account needs no privilege for that.
type GTIDPositionReader struct {
	query   string
	dialer  *greetingDialer
	pool    *sql.DB
	openErr error // the error from opening the connection pool
}

// NewGTIDPositionReader returns a reader for a server of the given flavor. It does not connect yet.
func NewGTIDPositionReader(t Target, flavor string) *GTIDPositionReader {
	r := &GTIDPositionReader{query: "SELECT @@global.gtid_binlog_state", dialer: new(greetingDialer)}
	if flavor == "mysql" {
		r.query = "SELECT @@global.gtid_executed"
	}
	r.pool, r.openErr = openPool(t, r.dialer)
	return r
}

// Read returns the GTID set of the server's binary log. The set is valid only if the result's class
// is ClassOK.
func (r *GTIDPositionReader) Read(ctx context.Context) (position gtid.Set, result Result) {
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
func (r *GTIDPositionReader) Close() {
	if r.pool != nil {
		r.pool.Close()
	}
	r.dialer.closeWaitingConn()
}
