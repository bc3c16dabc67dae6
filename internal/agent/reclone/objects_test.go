package reclone

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// listingServer is a fake server with user objects.
type listingServer struct {
	cloningServer
	objects []string
	err     error
}

func (s listingServer) IsEmpty(context.Context, ...string) (bool, error) {
	return s.objects == nil && s.err == nil, nil
}
func (s listingServer) ListUserObjects(context.Context, ...string) ([]string, error) {
	return slices.Clone(s.objects), s.err
}

func TestAutomaticReclone_NeedsEveryObjectOnDonor(t *testing.T) {
	var many []string
	for i := range 100_000 {
		many = append(many, fmt.Sprint("table app.t", i))
	}
	two, denied := listingServer{objects: many[:2]}, listingServer{err: errors.New("denied")}
	for name, tt := range map[string]struct {
		own, donor     listingServer
		unacknowledged []string
		by, wantError  string
	}{
		"the donor has more":             {own: two, donor: listingServer{objects: many}},
		"the donor lacks one":            {own: two, donor: listingServer{objects: many[1:3]}, wantError: "db2 lacks: table app.t0. "},
		"its creation is unacknowledged": {own: two, donor: listingServer{objects: many[1:3]}, unacknowledged: many[:1]},
		"only another is unacknowledged": {own: two, unacknowledged: many[:1], wantError: "db2 lacks: table app.t1. "},
		"the donor lacks many":           {own: listingServer{objects: many}, donor: two, wantError: "app.t11, and 99988 more"},
		"the own list is unknown":        {own: denied, donor: two, wantError: "denied"},
		"the donor's list is unknown":    {own: two, donor: denied, wantError: "compare the schemas"},
		"empty server is not compared":   {donor: denied},
		"an operator has requested it":   {own: two, by: "root@db1"},
	} {
		t.Run(name, func(t *testing.T) {
			hosts := startLinkedHosts(t)
			for n, server := range map[cluster.NodeName]listingServer{"db3": tt.own, "db2": tt.donor} {
				hosts[n].Database = server
				hosts[n].ListUnacknowledgedObjects = func(context.Context) ([]string, error) { return tt.unacknowledged, nil }
				hosts[n].ClusterRecord = func() cluster.Record {
					return cluster.Record{Rejoin: &cluster.Rejoin{ID: "r1", Node: "db3", Donor: "db2", By: tt.by}}
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			hosts["db3"].ReportProgress = func(string, cluster.CopyProgress) { cancel() } // do not wait for the donor
			err := hosts["db3"].approveIfAutomatic(ctx, recloneStep)
			if (err != nil) != (tt.wantError != "") || err != nil && !strings.Contains(err.Error(), tt.wantError) {
				t.Errorf("got %v, want %q", err, tt.wantError)
			}
		})
	}
}

func TestAutomaticReclone_BacksOffAfterFailures(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		r := newRecloneFixture(t)
		var progress string
		r.Database, r.ReportProgress = listingServer{err: errors.New("denied")}, func(text string, _ cluster.CopyProgress) { progress = text }
		for _, seconds := range []float64{0, 5, 10, 20, 40, 80, 160, 320, 600, 600, 0, 5} {
			r.retry = retryDelay{} // the agent restarts
			if seconds == 0 {
				<-time.After(2 * retryDelayExpiry)
			}
			began := time.Now()
			if _, err := r.Run(t.Context(), recloneStep); err == nil || time.Since(began).Seconds() != seconds {
				t.Errorf("got %v after %s, want a failure after %v s", err, time.Since(began), seconds)
			}
		}
		if !strings.Contains(progress, "denied") {
			t.Errorf("the progress lacks the cause: %q", progress)
		}
	})
}
