// Package auth implements authentication and role-based authorization for the API.
//
// It manages the cluster's API tokens, of which the store holds only hashes, and the audit log. A
// client with missing or unknown credentials can never change anything.
package auth

import (
	"context"
	"fmt"
	"slices"
)

// Role determines what a user is authorized to do.
type Role string

// The roles. Each role includes the permissions of the roles before it.
const (
	// Anonymous is the role of an unauthenticated client.
	Anonymous Role = ""
	// Viewer can read the cluster's state, but no row data from its databases.
	Viewer Role = "viewer"
	// Operator can run the operations that cannot lose data.
	Operator Role = "operator"
	// Administrator can run all operations, including those that can lose data, and manages access.
	Administrator Role = "administrator"
)

var rolesByPrivilege = []Role{Anonymous, Viewer, Operator, Administrator}

// Allows reports whether r includes the permissions of the role needed.
func (r Role) Allows(needed Role) bool {
	need := slices.Index(rolesByPrivilege, needed)
	return need >= 0 && slices.Index(rolesByPrivilege, r) >= need
}

// ParseRole returns the assignable role with the given name.
func ParseRole(name string) (Role, error) {
	if r := Role(name); r != Anonymous && slices.Contains(rolesByPrivilege, r) {
		return r, nil
	}
	return Anonymous, fmt.Errorf("%q is not a valid role: use viewer, operator or administrator", name)
}

// AuthMethod is the way in which a client was authenticated.
type AuthMethod string

// The authentication methods.
const (
	MethodSocket      AuthMethod = "socket"
	MethodToken       AuthMethod = "token"
	MethodCertificate AuthMethod = "certificate"
	MethodLogin       AuthMethod = "login" // the client is a browser with a session cookie
)

// Principal is the identity of the client that sent a request.
type Principal struct {
	Name   string     `json:"name,omitempty"`
	Role   Role       `json:"role,omitempty"`
	Method AuthMethod `json:"means,omitempty"`
	From   string     `json:"from,omitempty"` // client address; empty for the Unix socket
	// Subject is set after single sign-on. It is the user's permanent ID at the identity provider
	// (the "sub" claim).
	Subject string `json:"subject,omitempty"`
	// Token is the name of the API token that the client sent or logged in with, if any.
	Token string `json:"-"`
	// TokenHash is the Hash of that token.
	TokenHash string `json:"-"`
	// IsRestricted is true if the client's role was lowered to Viewer because the store did not
	// respond. See Token.IsRestricted.
	IsRestricted bool `json:"-"`
}

type principalKey struct{}

// WithPrincipal returns a copy of ctx that carries p.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	return context.WithValue(ctx, principalKey{}, p)
}

// PrincipalFromContext returns the principal in ctx, or an anonymous principal if there is none.
func PrincipalFromContext(ctx context.Context) Principal {
	p, _ := ctx.Value(principalKey{}).(Principal)
	return p
}
