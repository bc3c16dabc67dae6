package peer_test

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/coord/pki"
	"github.com/baton-db/baton/internal/core/cluster"
)

func TestSelfSigned_AuthenticatesByKeyFingerprint(t *testing.T) {
	key := func(node string) pki.SelfSigned {
		text, err := pki.NewSelfSigned(node, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		key, err := pki.ParseSelfSigned(text, node)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	keys := map[string]pki.SelfSigned{"db1": key("db1"), "db2": key("db2"), "db3": key("db3"), "gone": key("gone")}
	known := func(n string) string {
		if key, ok := keys[n]; ok {
			return key.Fingerprint()
		}
		return ""
	}
	free := netip.AddrPortFrom(loopback, 0)
	open := func(t *testing.T, self cluster.NodeName, key pki.SelfSigned, db2 netip.AddrPort) *peer.Link {
		l, err := peer.Listen(t.Context(), peer.Options{Self: self, SelfSigned: true, Log: slog.New(slog.DiscardHandler),
			Nodes:  map[cluster.NodeName]netip.AddrPort{"db1": free, "db2": db2, "db3": free, "db4": free},
			Server: key.ServerTLS(known), ClientTLS: func(n cluster.NodeName) *tls.Config { return key.ClientTLS(string(n), known) }})
		if err != nil {
			t.Fatal(err)
		}
		return l
	}

	for name, tt := range map[string]struct {
		clientCert, serverCert pki.SelfSigned
		want                   cluster.NodeName // authenticated caller; empty if the call must fail
	}{
		"both nodes have the expected key": {keys["db1"], keys["db2"], "db1"},
		"the caller has another key":       {key("db1"), keys["db2"], ""},
		"the caller's key is unknown":      {key("db4"), keys["db2"], ""},
		"the caller is not a member":       {keys["gone"], keys["db2"], ""},
		"the server has another key":       {keys["db1"], key("db2"), ""},
		"the server is another node":       {keys["db1"], keys["db3"], ""},
	} {
		t.Run(name, func(t *testing.T) {
			db2 := open(t, "db2", tt.serverCert, free)
			db2.Handle("who", func(_ context.Context, from cluster.NodeName, _ []byte) (any, error) { return from, nil })
			db1 := open(t, "db1", tt.clientCert, serve(t, db2))
			defer db1.Close()

			var got cluster.NodeName
			if err := db1.Call(t.Context(), "db2", "who", nil, &got); got != tt.want || (err == nil) != (tt.want != "") {
				t.Errorf("got %q, %v; want %q", got, err, tt.want)
			}
		})
	}
}
