package labcli

import (
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){
		"baton":     func() { os.Exit(cli.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr, cli.Dependencies{})) },
		"baton-lab": func() { os.Exit(Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) },
	})
}

// TestScripts_LabCommandsGiveExpectedOutput runs the command lines as users type them, so they go
// through the baton command.
func TestScripts_LabCommandsGiveExpectedOutput(t *testing.T) {
	testscript.Run(t, testscript.Params{Dir: "testdata/script", WorkdirRoot: testsuite.ShortTempDir(t), RequireExplicitExec: true, ContinueOnError: true})
}
