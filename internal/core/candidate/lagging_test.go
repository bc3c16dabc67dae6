package candidate

import "testing"

func TestChoosePrimary_CandidateFetchesMissingWritesFromLaggingReplica(t *testing.T) {
	lagging := newTestReplica("db2", "0-1-100", withReceived("0-1-5001"))
	lagging.Server.Replica.Backlog.Bytes = 20 << 20
	c, ok := ChoosePrimary(electionAmong(lagging, newTestReplica("db3", "0-1-5000")).withAckQuorum(1, "db2", "db3"))
	if !ok || c.Winner != "db3" || c.Source != "db2" {
		t.Errorf("%s is chosen and fetches from %q (%s), want db3 and db2", c.Winner, c.Source, c.DescribeRejections())
	}
}
