package embed

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestZapLogger_LimitsRepeatedMessages(t *testing.T) {
	var log bytes.Buffer
	m := &Member{log: slog.New(slog.NewTextHandler(&log, nil))}
	l := m.newZapLogger()
	for range 100 {
		l.Warn("the peer is away")
	}
	l.Warn("the disk is slow")
	if n := strings.Count(log.String(), "the peer is away"); n != maxRepeatsPerMinute {
		t.Errorf("the message was logged %d times, want %d", n, maxRepeatsPerMinute)
	}
	if !strings.Contains(log.String(), "the disk is slow") {
		t.Errorf("a different message was dropped: %s", &log)
	}
}
