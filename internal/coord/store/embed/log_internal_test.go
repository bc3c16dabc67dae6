package embed

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestWhatIsSaidAgainAndAgainDoesNotFillTheLog(t *testing.T) {
	var log bytes.Buffer
	m := &Member{log: slog.New(slog.NewTextHandler(&log, nil))}
	l := m.zap()
	for range 100 {
		l.Warn("the peer is away")
	}
	l.Warn("the disk is slow")
	if n := strings.Count(log.String(), "the peer is away"); n != mostAlike {
		t.Errorf("it is said %d times, want %d", n, mostAlike)
	}
	if !strings.Contains(log.String(), "the disk is slow") {
		t.Errorf("something else is lost: %s", &log)
	}
}
