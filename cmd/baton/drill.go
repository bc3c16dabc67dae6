package main

import (
	"context"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/ops/drill"
)

// runDrill breaks something on this host, or has the role moved.
func runDrill(ctx context.Context, o cli.DrillOptions) (cli.DrillReport, error) {
	r, err := drill.Run(ctx, drill.Options(o))
	if r == nil {
		return nil, err // a nil *Report would be no nil DrillReport
	}
	return r, err
}
