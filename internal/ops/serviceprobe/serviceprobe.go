// Package serviceprobe runs one health check of a service once. The agent and `baton config check`
// both use it, so they cannot disagree about a check.
package serviceprobe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"syscall"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/monitor/hoststat"
	"github.com/baton-db/baton/internal/monitor/probe"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/httpclient"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

// The possible results of running a health check once.
const (
	Passed = cluster.CheckPassing
	Failed = cluster.CheckFailing
	// Unknown means that the run gave no evidence about the service: Prometheus was unreachable,
	// rejected the query or had no data.
	Unknown = cluster.CheckInconclusive
)

// Result is the result of one run of a check.
type Result struct {
	Outcome cluster.CheckState // Passed, Failed or Unknown
	// Detail says why the check did not pass. It is one short line without secrets or control
	// characters.
	Detail string
}

// maxRedactedBytes limits how much of an error text is searched for secrets. The limit may cut a
// secret in two, and the first part is then not redacted. That is safe, because Result.Detail shows
// far less text than the limit.
const maxRedactedBytes = 16 << 10

// Run runs a health check on this host, within the check's timeout. node replaces $node in a
// Prometheus query. The secrets that runcmd.WithSecrets has added to ctx are removed from
// Result.Detail.
func Run(ctx context.Context, check config.ServiceCheck, node cluster.NodeName, prometheusPassword config.Secret) Result {
	ctx, cancel := context.WithTimeout(ctx, check.Timeout)
	defer cancel()
	var err error
	outcome := Failed
	switch {
	case check.HTTP != "":
		err = probeHTTP(ctx, check)
	case check.TCP != "":
		err = probe.CheckPort(ctx, check.TCP)
	case len(check.Command) > 0:
		err = probeCommand(ctx, check)
	default:
		outcome, err = probePrometheus(ctx, check.PrometheusQuery(), node, prometheusPassword)
	}
	if err == nil {
		return Result{Outcome: Passed}
	}
	detail := describeError(err, check)
	detail = timeline.ReplaceControlChars(runcmd.Redact(ctx, detail[:min(len(detail), maxRedactedBytes)]))
	return Result{outcome, httpclient.Excerpt([]byte(detail), []string{prometheusPassword.Reveal()})}
}

// describeError returns the text of err. It omits the client's port, so that the same failure
// always has the same text.
func describeError(err error, check config.ServiceCheck) string {
	var timeout net.Error
	var network *net.OpError
	switch {
	case errors.Is(err, runcmd.ErrTimeout), errors.As(err, &timeout) && timeout.Timeout():
		if check.Prometheus.URL != "" {
			return fmt.Sprintf("no response from Prometheus within %s", check.Timeout)
		}
		return fmt.Sprintf("timed out after %s", check.Timeout)
	case check.Prometheus.URL == "" && errors.Is(err, syscall.ECONNREFUSED) && errors.As(err, &network):
		return fmt.Sprintf("connection refused by %s", network.Addr) // keep the error short, because the status output truncates long texts
	case errors.As(err, &network) && network.Source != nil:
		withoutSource := *network
		withoutSource.Source = nil
		return strings.Replace(err.Error(), network.Error(), withoutSource.Error(), 1)
	}
	return err.Error()
}

func probeCommand(ctx context.Context, check config.ServiceCheck) error {
	_, err := runcmd.Command{Args: check.Command, Timeout: check.Timeout}.Run(ctx)
	return err
}

// probePrometheus runs a Prometheus query and compares its worst value with the threshold. It
// returns Failed and an error if the value violates the threshold. It returns Unknown and an error
// if the query failed.
func probePrometheus(ctx context.Context, q config.PrometheusQuery, node cluster.NodeName, password config.Secret) (cluster.CheckState, error) {
	t := q.Threshold()
	value, err := hoststat.QueryWorstPrometheusValue(ctx, q.URLWithLogin(password), q.Query, string(node), t.IsLowerBound)
	if request := (*url.Error)(nil); errors.As(err, &request) {
		return Unknown, fmt.Errorf("query Prometheus: %w", request.Err) // omit the long URL, which would hide the cause in the status output
	} else if err != nil {
		return Unknown, err
	}
	switch {
	case t.IsLowerBound && value < t.Limit:
		return Failed, fmt.Errorf("the value %g is below %g", value, t.Limit)
	case !t.IsLowerBound && value > t.Limit:
		return Failed, fmt.Errorf("the value %g is above %g", value, t.Limit)
	}
	return Passed, nil
}
