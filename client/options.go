package client

import (
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/go-sql-driver/mysql"
)

// Options configure a [Connector]. DSN and Source are required.
type Options struct {
	// DSN holds the account, the database and the parameters in the format of
	// go-sql-driver/mysql, without an address: app:secret@/shop?parseTime=true
	//
	// With TLS, a server's certificate is verified against the host that Source returns,
	// unless the registered TLS configuration has a ServerName.
	DSN string

	// Source finds the primary: [Agents], [Zone], [Servers], [Address] or your own
	// implementation. The connector owns it and closes it.
	Source Source

	// Wait is how long a new connection waits for a primary, unless its context ends earlier.
	// The default is 10 s.
	Wait time.Duration

	// Every is the interval at which Source is polled. The default is 500 ms. A failed
	// connection triggers an early poll, and while there is no primary the interval is 20 ms
	// for the first 15 s.
	Every time.Duration

	// OnEvent, if not nil, receives every [Event], for example for metrics. It is called
	// concurrently and must not block.
	OnEvent func(Event)

	// Log, if not nil, logs every [Event].
	Log *slog.Logger
}

const (
	defaultWait  = 10 * time.Second
	defaultEvery = 500 * time.Millisecond

	// defaultTimeout is how long one attempt to connect takes, if the DSN has no timeout.
	defaultTimeout = time.Second

	// search is the pause between questions while there is no primary, and lookLimit how
	// long one of them may take.
	search    = 20 * time.Millisecond
	lookLimit = time.Second
)

// A checker is a source that can validate its own fields.
type checker interface{ check() error }

// prepared validates the options, reports all problems at once, and fills in defaults.
func (o *Options) prepared() (*mysql.Config, error) {
	var wrong []error
	say := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf("client: "+format, args...)) }

	cfg, err := mysql.ParseDSN(o.DSN)
	if err != nil {
		say("Options.DSN: %v; write it as app:secret@/shop", err)
		cfg = mysql.NewConfig()
	}
	if o.DSN == "" {
		say("Options.DSN is missing: write the account and the database as app:secret@/shop")
	}
	if err == nil && (cfg.Net != "tcp" || cfg.Addr != "127.0.0.1:3306") {
		say("Options.DSN names the server %s(%s): leave that out, Options.Source says where the primary is", cfg.Net, cfg.Addr)
	}
	if err == nil && !cfg.CheckConnLiveness {
		say("Options.DSN has checkConnLiveness=false: the pool would hand out dead connections; remove it")
	}
	if o.Wait < 0 || o.Every < 0 {
		say("Options.Wait and Options.Every are lengths of time, and cannot be less than 0")
	}

	if o.Wait == 0 {
		o.Wait = defaultWait
	}
	if o.Every == 0 {
		o.Every = defaultEvery
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = min(defaultTimeout, o.Wait)
	}
	if cfg.Timeout > o.Wait && o.Wait > 0 {
		say("Options.DSN has timeout=%s, and Options.Wait is %s: one attempt would use up all the time; write timeout=1s", cfg.Timeout, o.Wait)
	}
	cfg.Logger = &mysql.NopLogger{} // errors and events carry the same information
	cfg.RejectReadOnly = false      // it would resend procedures and scripts; see execute

	if cfg.TLS != nil && hasDerivedServerName(cfg) {
		cfg.TLS.ServerName = "" // the driver derives it again from the address of each server
	}

	switch source := o.Source.(type) {
	case nil:
		say("Options.Source is missing: who knows the primary? Agents, Zone, Servers or Address")
	case checker:
		if err := source.check(); err != nil {
			say("Options.Source: %v", err)
		}
	}
	return cfg, errors.Join(wrong...)
}

// hasDerivedServerName reports whether the driver took the TLS server name from its default
// address, as opposed to a configuration that the application registered.
func hasDerivedServerName(cfg *mysql.Config) bool {
	const host = "derived.invalid" // parsed only, never resolved
	probe, err := mysql.ParseDSN("tcp(" + host + ")/?tls=" + url.QueryEscape(cfg.TLSConfig))
	return err == nil && probe.TLS != nil && probe.TLS.ServerName == host
}
