package runcmd

import (
	"context"
	"slices"

	"github.com/baton-db/baton/internal/platform/redact"
)

type secretsKey struct{}

// WithSecrets returns a context that carries secrets. They are removed from the output of every
// command that runs with that context. The function secrets is called for each command, because a
// configuration reload can change the secrets.
func WithSecrets(ctx context.Context, secrets func() []string) context.Context {
	return context.WithValue(ctx, secretsKey{}, secrets)
}

func secretsFromContext(ctx context.Context) []string {
	if secrets, ok := ctx.Value(secretsKey{}).(func() []string); ok {
		return slices.Clone(secrets())
	}
	return nil
}

// Redact removes the secrets of ctx from the command line or output of a program that was not
// started through Command.
func Redact(ctx context.Context, text string) string {
	return redact.Secrets(text, secretsFromContext(ctx))
}
