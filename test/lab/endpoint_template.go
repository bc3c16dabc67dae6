package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// templateEndpoint returns an endpoint that is a file on the witness host, which the agent renders
// from a template. The reload command copies the file, and the lab reads the primary from that
// copy.

func (e *Endpoints) templateEndpoint() Endpoint {
	return Endpoint{
		Name: "template", Help: "a file on the witness host that the agent renders from a template and reloads with a command",
		needsWitness: true, supportsService: true,
		configEntry: func() configSection {
			return configSection{"nodes": []string{witnessName}, "template": configSection{
				"file": e.renderedFile(), "source": e.path("secrets", "primary.tmpl"),
				"reload": []string{"cp", e.renderedFile(), e.renderedFile() + ".loaded"}}}
		},
		writeFiles: func() error {
			return writeFile(e.path("secrets", "primary.tmpl"), []byte(primaryTemplate), 0o600)
		},
		clientTarget: func(_ context.Context) (string, error) {
			b, err := os.ReadFile(e.renderedFile() + ".loaded")
			if err != nil {
				return "", fmt.Errorf("read the reloaded file: %w", err)
			}
			for line := range strings.Lines(string(b)) {
				if node, ok := strings.CutPrefix(strings.TrimSpace(line), "PRIMARY="); ok {
					return node, nil
				}
			}
			return "", fmt.Errorf("the reloaded file has no PRIMARY line: %q", b)
		},
		redirect: func(_ context.Context, to string) error {
			text := fmt.Appendf(nil, "PRIMARY=%s\n", to)
			return errors.Join(writeFile(e.renderedFile(), text, 0o640), writeFile(e.renderedFile()+".loaded", text, 0o640))
		},
	}
}

const primaryTemplate = "# epoch {{.Epoch}}\nPRIMARY={{.Primary.Node}}\nADDRESS={{.Primary.HostPort}}\n"

func (e *Endpoints) renderedFile() string { return e.path(witnessName, "primary.env") }
