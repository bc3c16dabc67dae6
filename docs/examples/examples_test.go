package examples

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
)

// The lab runs the embedded files, so a page that shows them unchanged shows what was tested.
func TestExamplePages_QuoteExampleFilesVerbatim(t *testing.T) {
	pages := map[string]string{"haproxy-pair": "haproxy.md", "nginx-pair": "nginx.md", "web-service": "web-service.md"}
	files, err := fs.Glob(Files, "*/*")
	if err != nil || len(files) < len(pages) {
		t.Fatalf("found the files %v (%v)", files, err)
	}
	for _, file := range files {
		name := "../services/" + pages[path.Dir(file)]
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatalf("the page of %s: %v", file, err)
		}
		text, err := Files.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(page), "(../examples/"+file+")") {
			t.Errorf("%s has no link to %s", name, file)
		}
		isOnlyLinked := path.Base(file) == "app.py"
		if want := "\n" + strings.TrimPrefix(string(text), "#!/bin/sh\n") + "```\n"; !isOnlyLinked && !strings.Contains(string(page), want) {
			t.Errorf("%s has no code block with the contents of %s", name, file)
		}
	}
}
