// Package auth answers who somebody is that asks over the network, and what they may do.
//
// It keeps what the cluster knows of them: tokens, of which the store has only hashes, and
// the list of all actions. The rule that must not be broken: whoever shows nothing, or
// something that is not known, changes nothing.
package auth

import (
	"context"
	"fmt"
	"slices"
)

// Role says what somebody may do.
type Role string

// The roles. Each may do what those before it may.
const (
	// Anybody is who has not said who they are.
	Anybody Role = ""
	// Viewer sees the cluster, but no row of its databases.
	Viewer Role = "viewer"
	// Operator does what loses nothing.
	Operator Role = "operator"
	// Administrator does everything: what can lose data, and who may do what.
	Administrator Role = "administrator"
)

var byRight = []Role{Anybody, Viewer, Operator, Administrator}

// Roles are those that somebody can be given.
func Roles() []Role { return slices.Clone(byRight[1:]) }

// May reports whether the role is enough where that one is needed.
func (r Role) May(needed Role) bool {
	need := slices.Index(byRight, needed)
	return need >= 0 && slices.Index(byRight, r) >= need
}

// ParseRole reads a role's name.
func ParseRole(name string) (Role, error) {
	if r := Role(name); r != Anybody && slices.Contains(byRight, r) {
		return r, nil
	}
	return Anybody, fmt.Errorf("%q is no role: use viewer, operator or administrator", name)
}

// Means is how somebody has shown who they are.
type Means string

// The means.
const (
	BySocket      Means = "socket"
	ByToken       Means = "token"
	ByCertificate Means = "certificate"
	ByLogin       Means = "login" // a browser's session
)

// Person is who asks.
type Person struct {
	Name  string `json:"name,omitempty"`
	Role  Role   `json:"role,omitempty"`
	Means Means  `json:"means,omitempty"`
	From  string `json:"from,omitempty"` // an address; empty on the socket
}

type personKey struct{}

// With adds who asks to a context.
func With(ctx context.Context, p Person) context.Context {
	return context.WithValue(ctx, personKey{}, p)
}

// Of is who asks; Anybody where nobody has said.
func Of(ctx context.Context) Person {
	p, _ := ctx.Value(personKey{}).(Person)
	return p
}
