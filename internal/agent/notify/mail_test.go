package notify

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http/httptest"
	"net/mail"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

// eximServer is a real exim on its own address in 127.0.0.0/8. It keeps accepted mails in its
// queue.
type eximServer struct {
	dir, host string
	tls       *tls.Config
}

const (
	mailPort     = "2525"
	implicitPort = "4465"
)

// Exim configurations of the authentication mechanisms.
const (
	plainAuthConfig = "plain:\n  driver = plaintext\n  public_name = PLAIN\n" +
		"  server_condition = ${if and{{eq{$auth2}{baton}}{eq{$auth3}{hunter2}}}}\n  server_set_id = $auth2"
	loginAuthConfig = "login:\n  driver = plaintext\n  public_name = LOGIN\n  server_prompts = User Name : Password\n" +
		"  server_condition = ${if and{{eq{$auth1}{baton}}{eq{$auth2}{hunter2}}}}\n  server_set_id = $auth1"
)

func startExim(t *testing.T, login string) *eximServer {
	t.Helper()
	exim := endpointtest.FindProgram(t, "exim4")
	testsuite.RequireRoot(t)
	dir, err := os.MkdirTemp("", "baton-exim-") // exim's own user needs access
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &eximServer{dir: dir, host: fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(254), rand.IntN(255), 1+rand.IntN(254))}
	p.writeCertificate(t)
	p.write(t, "conf", p.conf(login))
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	own, err := user.Lookup("Debian-exim")
	if err != nil {
		t.Fatal(err)
	}
	uid, err := strconv.Atoi(own.Uid)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(dir, uid, -1); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	run := exec.Command(exim, "-C", filepath.Join(dir, "conf"), "-bdf")
	run.Stdout, run.Stderr, run.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	dead := make(chan struct{})
	go func() { _ = run.Wait(); close(dead) }()
	t.Cleanup(func() { _ = syscall.Kill(-run.Process.Pid, syscall.SIGKILL); <-dead })
	p.awaitReady(t, dead)
	return p
}

// writeCertificate installs httptest's certificate, which is issued for example.com.
func (p *eximServer) writeCertificate(t *testing.T) {
	t.Helper()
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	c := s.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	p.write(t, "cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})))
	p.write(t, "key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	roots := x509.NewCertPool()
	roots.AddCert(s.Certificate())
	p.tls = &tls.Config{RootCAs: roots, ServerName: "example.com", MinVersion: tls.VersionTLS12}
}

func (p *eximServer) write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (p *eximServer) conf(login string) string {
	return strings.NewReplacer("DIR", p.dir, "HOST", p.host, "PORT", mailPort, "TLS", implicitPort, "MECHANISM", login).Replace(`primary_hostname = mail.example.com
spool_directory = DIR/spool
log_file_path = DIR/%slog
pid_file_path = DIR/pid
local_interfaces = <; HOST.PORT ; HOST.TLS
tls_on_connect_ports = TLS
tls_advertise_hosts = *
tls_certificate = DIR/cert.pem
tls_privatekey = DIR/key.pem
host_lookup =
rfc1413_query_timeout = 0s
queue_only = true
keep_environment =
smtp_accept_keepalive = false
acl_smtp_rcpt = rcpt
acl_smtp_helo = helo
begin acl
helo:
  deny message = 504 need a whole name
       !condition = ${if match{$sender_helo_name}{\N^[^.]+(\.[^.]+)+$\N}}
  accept
rcpt:
  deny message = no such user here
       local_parts = nobody
  accept authenticated = *
  deny message = log in first
begin authenticators
MECHANISM
  server_advertise_condition = ${if def:tls_in_cipher}
`)
}

// awaitReady returns once the server sends its greeting.
func (p *eximServer) awaitReady(t *testing.T, dead <-chan struct{}) {
	t.Helper()
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	limit := time.After(time.Minute)
	for {
		c, err := net.Dial("tcp", net.JoinHostPort(p.host, mailPort))
		if err == nil {
			line, err := bufio.NewReader(c).ReadString('\n')
			_ = c.Close()
			if err == nil && strings.HasPrefix(line, "220 ") {
				return
			}
		}

		select {
		case <-again.C:
			continue
		case <-dead:
		case <-limit:
		}

		output, _ := os.ReadFile(filepath.Join(p.dir, "output"))
		t.Fatalf("exim did not become ready: %v: %s", err, output)
	}
}

func (p *eximServer) newMail(change ...func(*MailSender)) MailSender {
	m := MailSender{Server: net.JoinHostPort(p.host, mailPort), From: "baton@example.com",
		To:   []string{"dba@example.com", "oncall@example.com"},
		User: "baton", Password: "hunter2", Security: StartTLS, TLS: p.tls, Now: fixedTime}
	for _, c := range change {
		c(&m)
	}
	return m
}

// queuedMails returns the body files of the mails in exim's queue.
func (p *eximServer) queuedMails(t *testing.T) []string {
	t.Helper()
	bodies, err := filepath.Glob(filepath.Join(p.dir, "spool", "input", "*-D"))
	if err != nil {
		t.Fatal(err)
	}
	return bodies
}

func TestMailSender_DeliversToRealServer(t *testing.T) {
	p := startExim(t, plainAuthConfig)
	n := sampleNotice()
	n.Detail = "Größe: 16 MiB\r\nBcc: somebody@example.com\n.\nstill the body"
	for i, m := range []MailSender{p.newMail(), p.newMail(func(m *MailSender) {
		m.Security, m.Server = ImplicitTLS, net.JoinHostPort(p.host, implicitPort)
	})} {
		if err := m.Send(t.Context(), n); err != nil {
			log, _ := os.ReadFile(filepath.Join(p.dir, "mainlog"))
			t.Fatalf("%s: %v\n%s", m.Security, err, log)
		}
		if got := p.queuedMails(t); len(got) != i+1 {
			t.Errorf("%s: the queue has %v", m.Security, got)
		}
	}

	body, err := os.ReadFile(p.queuedMails(t)[0])
	if err != nil || !strings.Contains(string(body), "Gr=C3=B6=C3=9Fe: 16 MiB") ||
		!strings.Contains(string(body), "still the body") {
		t.Errorf("the body: %s, %v", body, err)
	}
	envelope, err := os.ReadFile(strings.TrimSuffix(p.queuedMails(t)[0], "-D") + "-H")
	if err != nil || !strings.Contains(string(envelope), "2\ndba@example.com\noncall@example.com\n") {
		t.Errorf("the envelope: %s, %v", envelope, err)
	}
}

// Some servers, such as Exchange Online, offer only the LOGIN mechanism.
func TestMailSender_SupportsLOGINAuth(t *testing.T) {
	p := startExim(t, loginAuthConfig)
	if err := p.newMail().Send(t.Context(), sampleNotice()); err != nil {
		t.Error(err)
	}
	if err := p.newMail(func(m *MailSender) { m.Password = "wr0ng" }).Send(t.Context(), sampleNotice()); err == nil ||
		!strings.Contains(err.Error(), "log in to the mail server as baton: 535") {
		t.Errorf("a wrong password: %v", err)
	}
	if got := p.queuedMails(t); len(got) != 1 {
		t.Errorf("the queue has %v", got)
	}
}

func TestMailSender_ReportsServerErrors(t *testing.T) {
	p := startExim(t, plainAuthConfig)
	for name, tt := range map[string]struct {
		change  func(*MailSender)
		wantErr string
	}{
		"a wrong password": {func(m *MailSender) { m.Password = "wr0ng" },
			`log in to the mail server as baton: 535 "Incorrect authentication data"`},
		"no login": {func(m *MailSender) { m.User = "" }, `add the recipient dba@example.com: 550 "log in first"`},
		"an unknown recipient": {func(m *MailSender) { m.To = []string{"nobody@example.com"} },
			`add the recipient nobody@example.com: 550 "no such user here"`},
		"an untrusted certificate": {func(m *MailSender) { m.TLS = nil }, "certificate"},
		"implicit TLS on a plain port": {func(m *MailSender) { m.Security, m.Server = ImplicitTLS, net.JoinHostPort(p.host, mailPort) },
			"tls: first record does not look like a TLS handshake"},
		"a password without TLS": {func(m *MailSender) { m.Security = NoTLS }, "log in to the mail server as baton: unencrypted connection"},
	} {
		t.Run(name, func(t *testing.T) {
			err := p.newMail(tt.change).Send(t.Context(), sampleNotice())
			if err == nil || !strings.Contains(err.Error(), tt.wantErr) || strings.Contains(err.Error(), "hunter2") ||
				strings.Contains(err.Error(), "wr0ng") {
				t.Errorf("got %v, want it to contain %q", err, tt.wantErr)
			}
		})
	}

	if got := p.queuedMails(t); len(got) != 0 {
		t.Errorf("the queue has %v", got)
	}
}

func TestMailSender_TimesOutOnHangingServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but no greeting is sent
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
	defer cancel()
	m := MailSender{Server: l.Addr().String(), From: "a@b", To: []string{"c@d"}, Now: fixedTime}
	// On a busy machine the deadline can pass while connecting, which reports "i/o timeout".
	if err := m.Send(ctx, sampleNotice()); err == nil ||
		!strings.Contains(err.Error(), context.DeadlineExceeded.Error()) && !strings.Contains(err.Error(), "i/o timeout") {
		t.Errorf("got %v", err)
	}
}

func TestMailSender_HeadersAreValidAndEscaped(t *testing.T) {
	n := sampleNotice()
	n.Reason = "größer\r\nBcc: somebody@example.com"
	text := MailSender{From: "baton@example.com", To: []string{"dba@example.com"}, Now: fixedTime}.buildMessage(n)
	m, err := mail.ReadMessage(strings.NewReader(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if m.Header.Get("Bcc") != "" || m.Header.Get("Date") != "Fri, 20 Nov 2026 10:00:00 +0000" ||
		m.Header.Get("Message-ID") == "" || !strings.HasPrefix(m.Header.Get("Subject"), "=?utf-8?q?") {
		t.Errorf("the header: %v", m.Header)
	}
	if _, err := io.ReadAll(m.Body); err != nil && !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}
