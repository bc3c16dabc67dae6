package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// fakeSender is a Sender that can be made to fail or hang.
type fakeSender struct {
	UnbatchedSender
	mu       sync.Mutex
	got      []string
	tries    int
	err      error
	hangs    bool
	rejectID string // the ID of a message that it rejects
}

func (m *fakeSender) Send(ctx context.Context, all ...Notice) error {
	n := all[0]
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tries++
	if m.hangs {
		m.mu.Unlock()
		<-ctx.Done()
		m.mu.Lock()
		return ctx.Err()
	}
	if m.err != nil {
		return m.err
	}
	if m.rejectID == n.ID {
		return &MessageRejectedError{errors.New("invalid")}
	}
	m.got = append(m.got, n.ID)
	return nil
}

func (m *fakeSender) change(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

func newNotice(id string, s Severity) Notice { return Notice{ID: id, Severity: s, Kind: ProblemRaised} }

// startDispatcher starts a Dispatcher. Call it inside a synctest bubble.
func startDispatcher(t *testing.T, log *bytes.Buffer, receivers ...Receiver) *Dispatcher {
	b := NewDispatcher(slog.New(slog.NewTextHandler(log, nil)), receivers...)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); b.Run(ctx) }()
	t.Cleanup(func() { stop(); <-done })
	return b
}

func TestDispatcher_FailingReceiverDoesNotBlockOthers(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		healthy, hung, refuses := &fakeSender{}, &fakeSender{hangs: true}, &fakeSender{err: errors.New("no")}
		var log bytes.Buffer
		b := startDispatcher(t, &log, Receiver{Name: "hung", Sender: hung}, Receiver{Name: "refuses", Sender: refuses},
			Receiver{Name: "healthy", Sender: healthy})
		for i := range 3 {
			b.Enqueue(newNotice(fmt.Sprint(i), SeverityNotice))
		}
		synctest.Wait() // no time passes
		if fmt.Sprint(healthy.got) != "[0 1 2]" {
			t.Errorf("delivered: %v", healthy.got)
		}
		time.Sleep(time.Second + 2*time.Second + 4*time.Second + time.Millisecond)
		synctest.Wait()
		if refuses.tries != 4 {
			t.Errorf("%d tries", refuses.tries)
		}
		refuses.change(func() { refuses.err = nil })
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if fmt.Sprint(refuses.got) != "[0 1 2]" {
			t.Errorf("delivered after the errors stopped: %v", refuses.got)
		}
		hung.change(func() { hung.hangs = false })
		time.Sleep(time.Minute)
		synctest.Wait()
		if fmt.Sprint(hung.got) != "[0 1 2]" {
			t.Errorf("delivered after the hang ended: %v", hung.got)
		}
	})
}

func TestDispatcher_LimitsQueueLengthAndDropsExpiredNotifications(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		gone := &fakeSender{err: errors.New("no")}
		var log bytes.Buffer
		b := startDispatcher(t, &log, Receiver{Name: "gone", Sender: gone})
		for i := range 500 {
			b.Enqueue(newNotice(fmt.Sprint(i), SeverityNotice))
		}
		synctest.Wait()
		b.queues[0].mu.Lock()
		n := len(b.queues[0].queue)
		b.queues[0].mu.Unlock()
		if n > maxQueueLength {
			t.Errorf("%d notices are queued", n)
		}
		time.Sleep(maxNoticeAge + 2*time.Minute)
		gone.change(func() { gone.err = nil })
		b.Enqueue(newNotice("news", SeverityNotice))
		time.Sleep(maxRetryDelay)
		synctest.Wait()
		if fmt.Sprint(gone.got) != "[news]" {
			t.Errorf("finally delivered: %v", gone.got)
		}
		for _, want := range []string{"the queue of a notification receiver is full", "giving up"} {
			if !bytes.Contains(log.Bytes(), []byte(want)) {
				t.Errorf("the log does not contain %q", want)
			}
		}
	})
}

func TestDispatcher_FiltersByMinSeverity(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		sender := &fakeSender{}
		var log bytes.Buffer
		b := startDispatcher(t, &log, Receiver{Name: "grave", Sender: sender, MinSeverity: Warning})
		b.Enqueue(newNotice("a", SeverityNotice))
		b.Enqueue(newNotice("b", Warning))
		b.Enqueue(newNotice("c", Critical))
		synctest.Wait()
		if fmt.Sprint(sender.got) != "[b c]" {
			t.Errorf("delivered: %v", sender.got)
		}
	})
}
