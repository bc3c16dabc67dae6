package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/api"
)

// exitCode is the exit status of a command. Scripts rely on the values.
type exitCode int

const (
	exitOK          exitCode = 0
	exitFailed      exitCode = 1
	exitUsage       exitCode = 2
	exitRefused     exitCode = 3
	exitUnreachable exitCode = 4
	exitTimeout     exitCode = 5
	exitRemoved     exitCode = 6
	exitDataDiffers exitCode = 7
	exitNotCompared exitCode = 8
	exitInterrupted exitCode = 130 // shell convention: 128 + SIGINT
)

// exitCodes documents the exit codes for `baton help exit-codes`.
var exitCodes = [...]struct {
	code exitCode
	text string
}{
	{exitOK, "success; for a switch: the requested node is primary"},
	{exitFailed, "the operation failed or a switchover was rolled back; for `baton check`: the check failed"},
	{exitUsage, "invalid command line, configuration or name; no request was sent to the cluster"},
	{exitRefused, "the cluster refused the request; nothing was changed"},
	{exitUnreachable, "the agent on this host does not respond"},
	{exitTimeout, "not finished within --timeout; the operation may continue, see `baton status`"},
	{exitRemoved, "`baton run` under systemd: the agent has stopped because its node was removed"},
	{exitDataDiffers, "`baton verify`, `baton adopt`: the data differs"},
	{exitNotCompared, "`baton verify`, `baton adopt`: no difference was found, but a replica or a table was not compared"},
	{exitInterrupted, "interrupted; the operation may continue, see `baton status`"},
}

func newExitCodesHelpTopic(*Env) *cobra.Command {
	cmd := &cobra.Command{Use: "exit-codes", Short: "Meaning of the exit codes"}
	// This is a help topic and not a command: `baton help exit-codes` shows it.
	cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 8, 2, ' ', 0)
		fmt.Fprintln(w, "CODE\tMEANING")
		for _, c := range exitCodes {
			fmt.Fprintf(w, "%d\t%s\n", c.code, c.text)
		}
		w.Flush()
	})
	return cmd
}

// errAlreadyReported ends a command whose output already explains its exit code.
var errAlreadyReported = errors.New("see the output")

// exitError is an error with an exit code.
type exitError struct {
	code exitCode
	err  error
}

func (f *exitError) Error() string { return f.err.Error() }
func (f *exitError) Unwrap() error { return f.err }

func exitErrorf(code exitCode, format string, args ...any) error {
	return &exitError{code, fmt.Errorf(format, args...)}
}

// UsageErrorf returns an error for an invalid command line, with exit code 2.
func UsageErrorf(format string, args ...any) error { return exitErrorf(exitUsage, format, args...) }

// NodeRemovedError returns the error with which a running agent exits after its node was removed
// from the cluster. Under systemd the error has a dedicated exit code, so that systemd neither
// restarts the unit nor marks it as failed.
func NodeRemovedError(err error) error {
	if os.Getenv("NOTIFY_SOCKET") == "" {
		return UsageErrorf("%w", err)
	}
	return exitErrorf(exitRemoved, "%w", err)
}

// exitCodeOf returns the exit code for an error, which may be wrapped.
func (e *Env) exitCodeOf(err error) exitCode {
	var f *exitError
	var apiErr *api.Error
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &f):
		return f.code
	case errors.Is(err, api.ErrUnreachable):
		return exitUnreachable
	case errors.Is(err, context.DeadlineExceeded):
		return exitTimeout
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	case errors.As(err, &apiErr):
		return exitCodeForHTTPStatus(apiErr.Status)
	case !e.commandStarted:
		return exitUsage // the command line could not be parsed
	}
	return exitFailed
}

func exitCodeForHTTPStatus(status int) exitCode {
	switch status {
	case http.StatusBadRequest, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge:
		return exitUsage
	case http.StatusConflict, http.StatusPreconditionFailed:
		return exitRefused
	}
	return exitFailed
}

// reportErrorAndGetExitCode prints an error, if there is one, and returns the exit code.
func (e *Env) reportErrorAndGetExitCode(err error) int {
	code := e.exitCodeOf(err)
	switch {
	case err == nil, errors.Is(err, errAlreadyReported):
	case e.output == "json":
		b, _ := json.Marshal(struct { // Encoding a string and a number cannot fail.
			Error string `json:"error"`
			Code  int    `json:"code"`
		}{err.Error(), int(code)})
		fmt.Fprintf(e.Err, "%s\n", b)
	default:
		fmt.Fprintf(e.Err, "baton: %s\n", e.addClusterToSuggestedCommands(err.Error()))
	}
	return int(code)
}
