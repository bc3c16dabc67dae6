package agent

import (
	"maps"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/core/cluster"
)

// setAccountError records that a server rejects one of Baton's accounts or its statement. An empty
// reason clears the error. The operator must fix it: the server has responded, so the error is not
// evidence of a server failure.
func (l *loop) setAccountError(operation, why string) {
	if l.accountErrors == nil {
		l.accountErrors = map[string]string{}
	}
	if why == "" {
		delete(l.accountErrors, operation)
	} else {
		l.accountErrors[operation] = operation + ": " + why
	}
	l.Conditions.Set(cluster.AccountRefused, strings.Join(slices.Sorted(maps.Values(l.accountErrors)), "; "))
}
