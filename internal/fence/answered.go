package fence

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"
)

// tcpInfoLastSentOffset is the offset of tcpi_last_data_sent in struct tcp_info, in milliseconds.
const tcpInfoLastSentOffset = 44

// CountAnsweredConns counts the client connections on which the server has sent data within the
// last period, after a request that is younger than maxRequestAge. It works in the network
// namespace of the calling thread.
func CountAnsweredConns(ctx context.Context, scope Scope, maxRequestAge, period time.Duration) (n int, err error) {
	err = forEachClient(ctx, scope, true, func(s diagSocket) {
		if len(s.tcpInfo) < tcpInfoBytesReceivedOffset+8 || binary.NativeEndian.Uint64(s.tcpInfo[tcpInfoBytesReceivedOffset:]) == 0 {
			return
		}
		sent := time.Duration(binary.NativeEndian.Uint32(s.tcpInfo[tcpInfoLastSentOffset:])) * time.Millisecond
		if sent < period && s.sinceLastData() < maxRequestAge {
			n++
		}
	})
	if err != nil {
		return 0, fmt.Errorf("count answered requests on ports %v: %w", scope.Ports, err)
	}
	return n, nil
}
