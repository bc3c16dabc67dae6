package internal_test

import (
	"go/ast"
	"go/token"
	"os"
	"regexp"
	"slices"
	"testing"
)

func TestVirtualTime_IsStartedOnlyByTestsuite(t *testing.T) {
	call := regexp.MustCompile(`synctest\.Test\(`)
	var callers []string
	forEachGoFile(t, func(name string, _ *token.FileSet, _ *ast.File) {
		text, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		if call.Match(text) {
			callers = append(callers, name)
		}
	})
	if !slices.Equal(callers, []string{"internal/platform/testsuite/virtualtime.go"}) {
		t.Errorf("%v call synctest.Test, which can crash the race detector: use testsuite.RunInVirtualTime", callers)
	}
}
