package agent

import (
	"maps"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// isRefused takes in how a server refuses one of Baton's own accounts, or what that
// account asks for; nothing if it does not any more. It is for people to mend: the
// server has answered, so this is no evidence against it.
func (l *loop) isRefused(doing, why string) {
	if l.refused == nil {
		l.refused = map[string]string{}
	}
	if why == "" {
		delete(l.refused, doing)
	} else {
		l.refused[doing] = doing + ": " + why
	}
	l.Conditions.Set(cluster.AccountRefused, strings.Join(slices.Sorted(maps.Values(l.refused)), "; "))
}
