package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/public"
	"github.com/baton-db/baton/internal/api/web"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/decide"
	"github.com/baton-db/baton/internal/core/reconcile"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/internal/platform/clock"
)

// window is what anybody may see of this agent without making it wait. It implements
// public.Source.
type window struct {
	live     *api.Live
	late     *atomic.Int64
	keeper   atomic.Pointer[keeper] // nil until there is one
	look     atomic.Pointer[public.Observation]
	switches atomic.Pointer[[]api.LastSwitch]
}

func (w *window) Serving() public.Serving {
	if k := w.keeper.Load(); k != nil {
		if s := k.shown.Load(); s != nil {
			return *s
		}
	}
	return public.Serving{}
}

func (w *window) Look() *public.Observation { return w.look.Load() }

func (w *window) Snapshot() (api.Snapshot, bool) { return w.live.Snapshot() }

func (w *window) LateRenewals() int64 { return w.late.Load() }

func (w *window) Switches() []api.LastSwitch {
	if s := w.switches.Load(); s != nil {
		return *s
	}
	return nil
}

// unwell says what is wrong with this node; empty if nothing is.
func unwell(in reconcile.Input, w decide.World) string {
	self, _ := in.Settings.Node(in.Self)
	switch {
	case w.StoreUnavailable:
		return "the store does not answer this node"
	case w.DecodeError != "":
		return "what the store holds cannot be read: " + w.DecodeError
	case self.Role == cluster.DataRole && in.Own.Server.State != cluster.ServerUp:
		return "the server is " + cmp.Or(string(in.Own.Server.State), "not known")
	}
	return ""
}

// show makes what this look came to visible to those who ask over the network.
func (l *loop) show(in reconcile.Input, w decide.World) {
	if l.window == nil {
		return
	}
	look := &public.Observation{At: in.Now, Stale: max(2*l.Settings.GracePeriod(), 2*time.Second), Node: l.Self, Epoch: in.Record.Epoch,
		NotPrimary: reconcile.WhyNotWritable(in), NotReplica: reconcile.WhyNotHealthyReplica(in), Unwell: unwell(in, w)}
	if lag, known := l.ReadLag(l.Self, in.Own.Server.Executed, in.Now); known {
		look.AppliedAt, look.Interval = in.Now.Add(-lag), l.Settings.PollInterval()
	}
	l.window.look.Store(look)
}

// answerDNS answers for the zone until ctx ends.
func (a *Agent) answerDNS(ctx context.Context, again time.Duration) {
	if a.names == nil {
		return
	}
	var telling sync.WaitGroup
	telling.Go(func() { a.names.Tell(ctx) })
	a.listenOn(ctx, a.Config.DNSListen(), again, cluster.DNSNotListening, a.names.Serve)
	telling.Wait()
}

// listenAgain is the pause after an address could not be listened on.
const listenAgain = 5 * time.Second

// publicly is what is wrong with the addresses that are listened on.
type publicly struct {
	mu    sync.Mutex
	wrong map[string]string
}

// say notes it, and returns all of it for the status.
func (p *publicly) say(address, wrong string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wrong == nil {
		p.wrong = map[string]string{}
	}
	delete(p.wrong, address)
	if wrong != "" {
		p.wrong[address] = wrong
	}
	var all []string
	for _, a := range slices.Sorted(maps.Keys(p.wrong)) {
		all = append(all, p.wrong[a])
	}
	return strings.Join(all, "; ")
}

// answerPublicly answers over HTTP on every address of http.listen until ctx ends.
func (a *Agent) answerPublicly(ctx context.Context, again time.Duration) {
	h := web.Handler(web.Options{Public: public.Handler(a.Config.Cluster, &a.window, clock.Now, a.Log),
		API: a.people, Door: a.door(), Now: a.Wall, Log: a.Log, Stay: public.Stay, Provider: provider(a.Config.HTTP.Login)})
	a.listenOn(ctx, a.Config.HTTP.Listen, again, cluster.HTTPNotListening,
		func(ctx context.Context, address string, listening func()) error {
			return a.answerOn(ctx, address, h, listening)
		})
}

// door knows who asks over the network.
func (a *Agent) door() *auth.Door {
	h := a.Config.HTTP
	return &auth.Door{Book: a.people.Book, Now: a.Wall, Cookie: "baton-" + a.Config.Cluster,
		Certificates: config.Roles(h.Certificates), NamedOnly: h.TLS.CA == "", Proxies: h.Trusted()}
}

// provider knows people by name; nil if there is none.
func provider(l config.Login) *web.Provider {
	if l.Issuer == "" {
		return nil
	}
	return &web.Provider{Issuer: l.Issuer, ClientID: l.ClientID, SecretFile: l.SecretFile, URL: l.URL, Claim: l.Claim,
		Roles: config.Roles(l.Roles)}
}

// listenOn answers on addresses until ctx ends. What is wrong with one is said as a
// condition, and tried again: the cluster runs without it.
func (a *Agent) listenOn(ctx context.Context, addresses []string, again time.Duration, otherwise cluster.Reason,
	answer func(ctx context.Context, address string, listening func()) error) {
	var all sync.WaitGroup
	defer all.Wait()
	var wrongs publicly
	say := func(wrong string) {
		a.post(func(l *loop) { l.Conditions.Set(otherwise, wrong) })
	}
	for _, address := range addresses {
		all.Go(func() {
			for ctx.Err() == nil {
				err := answer(ctx, address, func() { say(wrongs.say(address, "")) })
				if ctx.Err() != nil {
					return
				}
				say(wrongs.say(address, err.Error()))
				clock.Waited(ctx, again)
			}
		})
	}
}

// answerOn answers on one address for as long as that goes well.
func (a *Agent) answerOn(ctx context.Context, address string, h http.Handler, listening func()) error {
	secure, plain, err := publicTLS(a.Config)
	if err != nil {
		return fmt.Errorf("answer over HTTP on %s: %w", address, err)
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("answer over HTTP: %w", err)
	}
	a.Log.Info("answering over HTTP", "address", l.Addr().String(), "tls", secure != nil, "plain", plain)
	listening()
	return public.Serve(ctx, l, secure, plain, h, a.Log)
}

// publicTLS is what http.tls says. Where it says nothing, those who speak TLS are shown the
// agents' own certificate, and plain says that the others are answered, too.
func publicTLS(c *config.Config) (secure *tls.Config, plain bool, err error) {
	files := c.HTTP.TLS
	if plain = files.Cert == ""; plain {
		files = c.TLS
	}
	if files.Cert == "" {
		return nil, true, nil
	}
	if secure, err = tlsOf(files); err == nil && plain && secure.ClientAuth != tls.NoClientCert {
		secure.ClientAuth = tls.VerifyClientCertIfGiven // nobody was asked to make people certificates
	}
	return secure, plain, err
}

func tlsOf(files config.TLS) (*tls.Config, error) {
	c := &renewed{files: files}
	if _, err := c.get(nil); err != nil {
		return nil, err
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetCertificate: c.get}
	if files.CA == "" {
		return secure, nil
	}
	pem, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, fmt.Errorf("read the authority of clients: %w", err)
	}
	secure.ClientCAs, secure.ClientAuth = x509.NewCertPool(), tls.RequireAndVerifyClientCert
	if !secure.ClientCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("read the authority of clients: %s holds no certificate", files.CA)
	}
	return secure, nil
}

// renewed is a certificate that is read anew when its file has changed, as it does
// where it lasts for weeks only.
type renewed struct {
	files config.TLS

	mu   sync.Mutex
	cert *tls.Certificate
	at   time.Time // when the file was written
}

// get returns the certificate. One that cannot be read now leaves the one before.
func (c *renewed) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	info, err := os.Stat(c.files.Cert)
	if err == nil && c.cert != nil && info.ModTime().Equal(c.at) {
		return c.cert, nil
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = tls.LoadX509KeyPair(c.files.Cert, c.files.Key)
	}
	switch {
	case err == nil:
		c.cert, c.at = &pair, info.ModTime()
	case c.cert == nil:
		return nil, fmt.Errorf("load the certificate: %w", err)
	}
	return c.cert, nil
}

var _ public.Source = (*window)(nil)
