package agent

import (
	"github.com/baton-db/baton/internal/agent/verify"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/coord/peer"
	"github.com/baton-db/baton/internal/db/compare"
)

// initVerifier sets up the component that compares this server's data with the primary's.
func (h *databaseHost) initVerifier(a *Agent) {
	h.checksumReader = compare.NewReader(h.database)
	h.verifier = verify.Open(verify.Options{Self: a.Config.Node, StateDir: a.Config.StateDir(), Wall: a.Wall, Log: a.Log,
		ReadLocal: h.checksumReader.Read, Compare: compare.Run,
		Config:   func() config.Verify { return a.activeConfig().config.Verify },
		Peers:    func() *peer.Link { return a.peerLink },
		OnChange: func() { a.postEvent(func(l *mainLoop) { h.verifier.Publish(&l.Node) }) }})
}

func (a *Agent) newVerificationRouter() verify.Router {
	return verify.Router{Peers: func() *peer.Link { return a.peerLink }, Local: func() *verify.Verifier {
		if h, err := a.localDatabase(); err == nil {
			return h.verifier
		}
		return nil
	}}
}
