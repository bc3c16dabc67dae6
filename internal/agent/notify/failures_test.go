package notify

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestDispatcher_ReportsLastingFailureUntilRepair(t *testing.T) {
	testsuite.RunInVirtualTime(t, func(t *testing.T) {
		broken := &fakeSender{err: errors.New("no")}
		b := startDispatcher(t, new(bytes.Buffer), Receiver{Name: "chat", Sender: broken}, Receiver{Name: "strict", Sender: &fakeSender{rejectID: "a"}})
		expectAfter := func(d time.Duration, want string) {
			t.Helper()
			if time.Sleep(d); b.describeFailures() != want {
				t.Errorf("after %s more: %q, want %q", d, b.describeFailures(), want)
			}
		}
		b.Enqueue(newNotice("a", Warning))
		expectAfter(lastingFailureTime/2, "")
		expectAfter(3*time.Minute, "target chat: no; target strict: invalid")
		b.Enqueue(newNotice("b", Warning))
		expectAfter(2*maxNoticeAge, "target chat: no")
		broken.change(func() { broken.err = nil })
		expectAfter(2*maxRetryDelay, "")
	})
}

func TestMail_RefusedRecipientBlocksNoOther(t *testing.T) {
	p := startExim(t, plainAuthConfig)
	m := p.newMail(func(m *MailSender) { m.To = []string{"nobody@example.com", "dba@example.com"} })
	if err := m.Send(t.Context(), sampleNotice()); err == nil || !strings.Contains(err.Error(), "nobody@example.com") || len(p.queuedMails(t)) != 1 {
		t.Fatalf("a single attempt: %v; mails: %v", err, p.queuedMails(t))
	}
	b := startDispatcher(t, new(bytes.Buffer), Receiver{Name: "mail", Sender: m})
	b.Enqueue(newNotice("a", Warning))
	b.Enqueue(newNotice("b", Warning))
	endpointtest.WaitUntil(t, "the refused recipient was tried three more times", func() bool {
		log, _ := os.ReadFile(p.dir + "/mainlog")
		return bytes.Count(log, []byte("rejected RCPT")) >= 4 && len(p.queuedMails(t)) >= 3
	})
	if got := p.queuedMails(t); len(got) != 3 {
		t.Errorf("the other recipient has %d mails, want each of the 3 once", len(got))
	}
}
