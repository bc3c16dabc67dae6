package notify

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// Without jitter, all senders would make their second attempt after exactly minRetryDelay.
func TestDispatcher_AddsJitterToRetryDelays(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		var receivers []Receiver
		for i := range 50 {
			receivers = append(receivers, Receiver{Name: fmt.Sprint(i), Sender: &fakeSender{err: errors.New("no")}})
		}
		startDispatcher(t, &bytes.Buffer{}, receivers...).Enqueue(newNotice("failover", SeverityNotice))
		time.Sleep(minRetryDelay * 3 / 4)
		synctest.Wait()
		retried := 0
		for _, r := range receivers {
			retried += r.Sender.(*fakeSender).tries - 1
		}
		if retried == 0 || retried == len(receivers) {
			t.Errorf("%d of %d senders have retried", retried, len(receivers))
		}
	})
}
