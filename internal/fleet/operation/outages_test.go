package operation

import (
	"context"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// historyAgent is an agent that has only a history.
type historyAgent struct {
	Agent
	history []timeline.Switch
}

func (a historyAgent) History(context.Context) ([]timeline.Switch, error) { return a.history, nil }

func TestReadOutages_ListsRecoveryButNoBootstrap(t *testing.T) {
	recovery := timeline.Switch{Epoch: 1_000_001, Kind: timeline.KindRecovery, Ended: true, Took: timeline.Millis(45 * time.Second)}
	agent := historyAgent{history: []timeline.Switch{{Epoch: 1, Kind: timeline.KindBootstrap, Ended: true}, recovery}}
	got, err := ReadOutages(t.Context(), agent, api.Status{Epoch: recovery.Epoch}, func(timeline.Switch) bool { return true })
	if err != nil || len(got) != 1 || got[0].Kind != recovery.Kind || got[0].Took != recovery.Took || got[0].DataLoss == "" {
		t.Errorf("got %+v, %v; want the recovery with its outage and data loss", got, err)
	}
}
