package probe

import (
	"context"
	"strconv"
	"time"

	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/platform/clock"
)

// ReadServerID logs in on a new connection, as a client would, and returns the server_id of the
// server that it reaches.
func ReadServerID(ctx context.Context, t Target) (id uint32, r Result) {
	r = Result{Layer: detect.ServerProbe, SentAt: clock.Now()}
	if t.ServerTimeout <= 0 {
		t.ServerTimeout = time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, t.ServerTimeout)
	defer cancel()
	dialer := new(greetingDialer)
	defer dialer.closeWaitingConn()
	pool, err := openPool(t, dialer)
	if err == nil {
		defer pool.Close()
		var text string
		if err = pool.QueryRowContext(ctx, "SELECT @@global.server_id").Scan(&text); err == nil {
			var n uint64
			n, err = strconv.ParseUint(text, 10, 32)
			id = uint32(n)
		}
	}

	r.Class, r.Detail = classifyProbeError(err)
	r.Latency = clock.Now().Sub(r.SentAt)
	return id, r
}
