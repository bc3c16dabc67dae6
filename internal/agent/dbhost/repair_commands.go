package dbhost

import (
	"path/filepath"
	"regexp"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/node"
	"github.com/baton-db/baton/internal/platform/shellquote"
)

// publishStartCommand tells operators how to start this host's server. It withholds a command that
// looks as if it could contain a secret.
func (h *Host) publishStartCommand() {
	command := shellquote.Join(h.opts.Config.ServerConfigOf(h.opts.Config.Node).Start...)
	if !secretHintPattern.MatchString(command) {
		h.opts.Loop.UpdateNode(func(n *node.Node) { n.SetRepairCommand(cluster.ServerDown, command) })
	}
}

// reportDroppedTransactions sets a condition that lasts until the operator moves its report away.
func (h *Host) reportDroppedTransactions(reason cluster.Reason, detail, reportDir string) {
	archive := h.opts.Config.LostTransactionsDir() + "-reviewed-" + filepath.Base(reportDir)
	h.opts.Loop.UpdateNode(func(n *node.Node) {
		n.Conditions.Set(reason, detail)
		n.SetRepairCommand(reason, shellquote.Join("mv", reportDir, archive))
	})
}

var secretHintPattern = regexp.MustCompile(`(?i)['=]|://| -\w|pass|token|secret|key`)
