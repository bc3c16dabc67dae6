//go:build lab

package e2e_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/platform/auth"
	"github.com/baton-db/baton/test/lab"
)

// browserHost returns the lab host on which the browser runs. A separate client network has no
// route to the agents, so such a lab needs a witness.
func browserHost(l *lab.Lab) string {
	if l.ClientNet {
		return "w1"
	}
	return "cl"
}

func skipUnlessBrowserRun(t *testing.T) {
	t.Helper()
	if os.Getenv("BATON_BROWSER") == "" {
		t.Skip("run `make test-browser` for this test")
	}
}

// browserCommand returns the command that runs one of the browser scripts on browserHost.
func browserCommand(ctx context.Context, l *lab.Lab, script string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "ip", append([]string{"netns", "exec", l.Network.Namespace(browserHost(l)),
		"node", "../../internal/web/browser/" + script}, args...)...)
}

// pageAddress returns the address of a node's web UI.
func pageAddress(l *lab.Lab, node string) string {
	return net.JoinHostPort(l.HostAddress(node), fmt.Sprint(lab.HTTPPort))
}

func addBrowserToken(t *testing.T, l *lab.Lab) string {
	t.Helper()
	c := api.NewClient(l.ControlSocket("db1"))
	defer c.Close()
	token, err := c.AddToken(t.Context(), api.CreateTokenRequest{Name: "tester", Role: auth.Administrator})
	noError(t, err)
	return token.Token
}

// remoteBrowser controls Chromium through remote.mjs. It has at most one page per node.
type remoteBrowser struct {
	lab *lab.Lab
	in  *json.Encoder
	out *json.Decoder
}

// browserRequest is a command of remote.mjs.
type browserRequest struct {
	Op       string `json:"op"`
	Page     string `json:"page"`
	URL      string `json:"url,omitempty"`
	Token    string `json:"token,omitempty"`
	Selector string `json:"selector,omitempty"`
}

// startBrowser starts a browser that runs until the test ends.
func startBrowser(t *testing.T, l *lab.Lab) *remoteBrowser {
	t.Helper()
	cmd := browserCommand(context.Background(), l, "remote.mjs") // it exits when its input is closed
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	noError(t, err)
	out, err := cmd.StdoutPipe()
	noError(t, err)
	noError(t, cmd.Start())
	t.Cleanup(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Errorf("the browser failed: %v", err)
		}
	})
	return &remoteBrowser{lab: l, in: json.NewEncoder(in), out: json.NewDecoder(out)}
}

// call sends a request, and decodes its result into result unless that is nil.
func (b *remoteBrowser) call(q browserRequest, result any) error {
	response := struct {
		Result any
		Error  string
	}{Result: result}
	if err := b.in.Encode(q); err != nil {
		return fmt.Errorf("send %s to the browser: %w", q.Op, err)
	}
	if err := b.out.Decode(&response); err != nil {
		return fmt.Errorf("read the result of %s from the browser: %w", q.Op, err)
	}
	if response.Error != "" {
		return fmt.Errorf("%s on the page of %s: %s", q.Op, q.Page, response.Error)
	}
	return nil
}

// pageLoad is the cost of loading a page.
type pageLoad struct{ Millis, Bytes float64 }

// open loads a node's page. It logs in if token is not empty.
func (b *remoteBrowser) open(node, token string) (load pageLoad, err error) {
	err = b.call(browserRequest{Op: "open", Page: node, URL: "https://" + pageAddress(b.lab, node), Token: token}, &load)
	return load, err
}

// do runs an operation that has no result.
func (b *remoteBrowser) do(t *testing.T, op, node, selector string) {
	t.Helper()
	noError(t, b.call(browserRequest{Op: op, Page: node, Selector: selector}, nil))
}

// pageState is what a page tells its user.
type pageState struct {
	Stale                   bool
	Title, Icon             string
	Banner, User            string
	Health, Primary, Quorum string
	Cards                   []struct{ Node, Role, State string }
	Edges                   []struct{ Edge, Source, State, Mode string }
	Routes                  []struct{ Route, Target string }
	Problems                []struct{ Problem, Nodes string }
}

func (b *remoteBrowser) read(node string) (page pageState, err error) {
	err = b.call(browserRequest{Op: "read", Page: node}, &page)
	return page, err
}
