package agent

import (
	"testing"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
)

func TestPrepareVoterChange_DoesNotRepeatVoteRequestAtOnce(t *testing.T) {
	k := &leaseRenewer{holder: node.LeaseHolder{Settings: cluster.Settings{RenewInterval: time.Hour}, Self: "db1"},
		requestVotesNow: make(chan struct{}, 10)}
	for range cap(k.requestVotesNow) {
		if _, ok := k.prepareVoterChange([]cluster.NodeName{"db1", "db2", "db3"}, 1); ok {
			t.Fatal("the change is allowed before any vote")
		}
	}
	if n := len(k.requestVotesNow); n != 1 {
		t.Errorf("%d vote requests were triggered, want 1", n)
	}
}
