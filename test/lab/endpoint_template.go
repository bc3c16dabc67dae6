package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// A file on the witness's host that its agent renders, and a program that has loaded it:
// what stands in the copy is what counts.

func (e *Endpoints) template() Endpoint {
	return Endpoint{
		Name: "template", Help: "a file on the witness's host, rendered and loaded by a command",
		witness: true,
		entry: func() section {
			return section{"nodes": []string{witnessName}, "template": section{
				"file": e.rendered(), "source": e.path("secrets", "primary.tmpl"),
				"reload": []string{"cp", e.rendered(), e.rendered() + ".loaded"}}}
		},
		files: func() error {
			return writeFile(e.path("secrets", "primary.tmpl"), []byte(primaryTemplate), 0o600)
		},
		leads: func(_ context.Context) (string, error) {
			b, err := os.ReadFile(e.rendered() + ".loaded")
			if err != nil {
				return "", fmt.Errorf("read what was loaded: %w", err)
			}
			for line := range strings.Lines(string(b)) {
				if node, ok := strings.CutPrefix(strings.TrimSpace(line), "PRIMARY="); ok {
					return node, nil
				}
			}
			return "", fmt.Errorf("what was loaded names no primary: %q", b)
		},
		meddle: func(_ context.Context, to string) error {
			text := fmt.Appendf(nil, "PRIMARY=%s\n", to)
			return errors.Join(writeFile(e.rendered(), text, 0o640), writeFile(e.rendered()+".loaded", text, 0o640))
		},
	}
}

const primaryTemplate = "# epoch {{.Epoch}}\nPRIMARY={{.Primary.Node}}\nADDRESS={{.Primary.HostPort}}\n"

func (e *Endpoints) rendered() string { return e.path(witnessName, "primary.env") }
