package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/baton-db/baton/internal/api"
)

// withdrawTimeout is how long an interrupted command waits for the agent to cancel its switchover.
const withdrawTimeout = 3 * time.Second

// cancelSwitchover cancels a switchover whose command was interrupted, so that it does not
// continue to delay commits or move the primary minutes later.
func (e *Env) cancelSwitchover(ctx context.Context, c *api.Client, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	if state, err := c.CancelRequest(ctx, id); err == nil && state.Status == api.Refused {
		fmt.Fprintf(e.Err, "request %s is withdrawn\n", id)
		return
	}
	fmt.Fprintf(e.Err, "request %s could not be withdrawn and may continue; see `baton status`\n", id)
}
