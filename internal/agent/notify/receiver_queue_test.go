package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// A rejected notice blocks neither the notices queued behind it nor later ones.
func TestQueue_RejectedNotificationDoesNotBlockOthers(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		m := &fakeSender{rejectID: "1"}
		var log bytes.Buffer
		b := startDispatcher(t, &log, Receiver{Name: "chat", Sender: m})
		for i := range 4 {
			b.Enqueue(newNotice(fmt.Sprint(i), SeverityNotice))
		}
		time.Sleep(minRetryDelay)
		synctest.Wait()
		if fmt.Sprint(m.got) != "[0 2 3]" {
			t.Errorf("delivered: %v", m.got)
		}
		time.Sleep(10 * time.Minute) // by now it is retried once per minute
		b.Enqueue(newNotice("news", Critical))
		synctest.Wait() // no time passes
		if fmt.Sprint(m.got) != "[0 2 3 news]" {
			t.Errorf("delivered after a new notice: %v", m.got)
		}
		m.change(func() { m.rejectID = "" })
		time.Sleep(maxRetryDelay)
		synctest.Wait()
		if fmt.Sprint(m.got) != "[0 2 3 news 1]" {
			t.Errorf("finally delivered: %v", m.got)
		}
	})
}

// fakeDingTalk imitates DingTalk's documented rate limit: twenty messages per minute, and a
// ten-minute ban for exceeding it.
type fakeDingTalk struct {
	Webhook
	at     []time.Time
	banned time.Time
	got    []string
}

func (d *fakeDingTalk) Send(_ context.Context, all ...Notice) error {
	if time.Now().Before(d.banned) {
		return &rateLimitError{errors.New("send too fast (130101)")}
	}
	d.at = slices.DeleteFunc(append(d.at, time.Now()), func(at time.Time) bool { return time.Since(at) >= time.Minute })
	if len(d.at) > 20 {
		d.banned = time.Now().Add(10 * time.Minute)
	}
	for _, n := range all {
		d.got = append(d.got, n.ID)
	}
	return nil
}

func TestQueue_RespectsRateLimit(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		d := &fakeDingTalk{Webhook: Webhook{Kind: "dingtalk"}}
		var log bytes.Buffer
		b := startDispatcher(t, &log, Receiver{Name: "chat", Sender: d})
		var want []string
		for i := range 600 { // for five minutes, one every half second
			want = append(want, fmt.Sprint(i))
			b.Enqueue(newNotice(fmt.Sprint(i), SeverityNotice))
			time.Sleep(500 * time.Millisecond)
			synctest.Wait()
			if i == 9 && len(d.got) != 10 {
				t.Errorf("the first notices were delayed: %v", d.got)
			}
		}

		time.Sleep(10 * time.Second)
		synctest.Wait()
		if !d.banned.IsZero() || !slices.Equal(d.got, want) {
			t.Errorf("banned until %v; delivered: %v", d.banned, d.got)
		}
	})
}

func TestBatchSize_CountsNotificationsThatFitInOneMessage(t *testing.T) {
	one := sampleNotice()
	long := one
	long.Detail = strings.Repeat("x", 1800)
	h := Webhook{Kind: "wecom"}
	for name, tt := range map[string]struct {
		all  []Notice
		want int
	}{
		"all of them":                     {[]Notice{one, one, one}, 3},
		"until one is too long":           {[]Notice{one, one, long, one}, 2},
		"the second does not fit":         {[]Notice{long, long}, 1},
		"the first is too long by itself": {[]Notice{{Detail: strings.Repeat("x", 4000)}, one}, 1},
	} {
		if got := h.BatchSize(tt.all); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}

	if got := (Webhook{Kind: "webhook"}).BatchSize([]Notice{one, one}); got != 1 {
		t.Errorf("a webhook gets %d at once", got)
	}
}
