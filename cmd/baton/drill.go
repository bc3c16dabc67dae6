package main

import (
	"context"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/ops/drill"
)

// runDrill injects a fault on this host or requests a switchover, and returns the report.
func runDrill(ctx context.Context, o cli.DrillOptions) (cli.DrillReport, error) {
	r, err := drill.Run(ctx, drill.Options(o))
	if r == nil {
		return nil, err // returning the nil *Report pointer would give the caller a non-nil interface value
	}
	return r, err
}
