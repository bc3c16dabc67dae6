package agent

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/db"
)

type groupCommitServer struct{ now db.GroupCommitSettings }

func (s *groupCommitServer) GroupCommit(context.Context) (db.GroupCommitSettings, error) {
	return s.now, nil
}

func (s *groupCommitServer) SetGroupCommit(_ context.Context, g db.GroupCommitSettings) error {
	s.now = g
	return nil
}

func TestCommitDelay_OriginalSettingIsRestoredAfterAgentRestart(t *testing.T) {
	own := db.GroupCommitSettings{Wait: time.Millisecond, Count: 5}
	for name, tt := range map[string]struct {
		meanwhile func(*db.GroupCommitSettings)
		want      db.GroupCommitSettings
	}{
		"unchanged": {func(*db.GroupCommitSettings) {}, own},
		"the operator sets another wait": {func(g *db.GroupCommitSettings) { g.Wait = 3 * time.Millisecond },
			db.GroupCommitSettings{Wait: 3 * time.Millisecond, Count: 5}},
		"the server restarts": {func(g *db.GroupCommitSettings) { *g = db.GroupCommitSettings{} }, db.GroupCommitSettings{}},
	} {
		t.Run(name, func(t *testing.T) {
			server, dir, log := &groupCommitServer{own}, t.TempDir(), slog.New(slog.DiscardHandler)
			killed := loadCommitDelay(server, dir, log)
			killed.setAllowed(true)
			for _, d := range []time.Duration{4 * time.Millisecond, 8 * time.Millisecond} {
				if err := killed.Set(t.Context(), d); err != nil || server.now.Wait != d {
					t.Fatalf("the server has %+v after a delay of %s was set: %v", server.now, d, err)
				}
			}
			tt.meanwhile(&server.now)

			ended, cancel := context.WithCancel(t.Context())
			cancel()
			loadCommitDelay(server, dir, log).run(ended)
			if server.now != tt.want {
				t.Errorf("the server has %+v, want %+v", server.now, tt.want)
			}
			if next := loadCommitDelay(server, dir, log); next.savedSettings != nil {
				t.Errorf("%+v is still saved", next.savedSettings)
			}
		})
	}
}
