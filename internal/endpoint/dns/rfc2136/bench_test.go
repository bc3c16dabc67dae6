package rfc2136_test

import (
	"testing"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
)

// BenchmarkSet_VisibleOnAuthoritativeServer measures the time from calling Set until the zone's
// server returns the new address.
func BenchmarkSet_VisibleOnAuthoritativeServer(b *testing.B) {
	for name, start := range serverKinds() {
		b.Run(name, func(b *testing.B) {
			s := start(b, testZone())
			e := open(b, testOptions("db", s.Addr))
			epoch := cluster.Epoch(0)
			for b.Loop() {
				epoch++
				target := db1(epoch)
				if epoch%2 == 0 {
					target = db2(epoch)
				}
				if err := e.Set(b.Context(), target); err != nil {
					b.Fatal(err)
				}
				if err := endpointtest.Verify(b.Context(), "the name", e, target); err != nil {
					b.Fatal(err)
				}
			}

			b.ReportMetric(float64(b.Elapsed().Microseconds())/1000/float64(b.N), "ms/move")
		})
	}
}
