package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/test/lab"
)

// TestWebUI_WorksInRealBrowser opens every page of a running cluster's web UI in Chromium. It operates
// the UI with a mouse, a keyboard and a phone layout, and checks what a screen reader would
// announce. `make test-browser` installs the dependencies.
func TestWebUI_WorksInRealBrowser(t *testing.T) {
	programs, err := filepath.Abs("../../.cache/browser")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(programs, "node_modules/playwright-core")); err != nil {
		t.Skip("needs Playwright: run make test-browser")
	}
	l := startLab(t, lab.Options{})
	c := api.NewClient(l.ControlSocket("db1"))
	defer c.Close()
	token, err := c.AddToken(t.Context(), api.CreateTokenRequest{Name: "tester", Role: auth.Administrator})
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(programs, "page.mjs")
	text, err := os.ReadFile("../../internal/api/web/browser/page.mjs")
	if err == nil {
		err = os.WriteFile(script, text, 0o644) // Node.js resolves packages relative to the script
	}
	if err != nil {
		t.Fatal(err)
	}
	host, _, _ := strings.Cut(l.DirectAddress("db1"), ":")
	out, err := exec.CommandContext(testContext(t), "ip", "netns", "exec", "baton-"+l.Name+"-"+l.ClientHosts()[0],
		"node", script, fmt.Sprintf("https://%s:%d", host, lab.HTTPPort), token.Token).CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
