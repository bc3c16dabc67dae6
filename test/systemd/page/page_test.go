package page_test

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/baton-db/baton/test/systemd/page"
)

func TestParseBlocks_ExtractsHostsAndCommands(t *testing.T) {
	text, err := os.ReadFile("testdata/good.md")
	if err != nil {
		t.Fatal(err)
	}
	got, err := page.ParseBlocks(string(text))
	if err != nil {
		t.Fatal(err)
	}
	want := []page.Block{
		{Line: 5, Hosts: []string{"db1", "db2", "db3"}, Commands: []string{"apt-get install -y ./baton_*_amd64.deb"}},
		{Line: 14, Hosts: []string{"db1"}, Commands: []string{"baton init --cluster shop \\\n    --data db1=10.0.0.11",
			"scp -r baton-shop/db2 root@db2:"}},
		{Line: 22, Hosts: []string{"db2", "db3"}, Commands: []string{"baton status"}},
	}

	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestParseBlocks_RejectsInvalidBlocks(t *testing.T) {
	_, err := page.ParseBlocks("```sh\nbaton status\n```\n\n```sh\n# on db1\n")
	if err == nil {
		t.Fatal("invalid blocks were accepted")
	}
	for _, want := range []string{"line 2: \"baton status\" does not name the hosts",
		"line 1: code block has no command", "line 5: code block is not closed"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("error %q does not contain %q", err, want)
		}
	}
}

func TestParseSection_OmitsOtherSections(t *testing.T) {
	const block = "```sh\n# on db1\ntrue\n```\n"
	const text = block + "## Wanted\n### Part\n" + block + "## Other\n" + block
	if blocks, err := page.ParseSection(text, "Wanted"); err != nil || len(blocks) != 1 || blocks[0].Line != 7 {
		t.Errorf("got %+v, %v; want only the block in line 7", blocks, err)
	}
	if _, err := page.ParseSection(text, "Missing"); err == nil {
		t.Error("a missing section was accepted")
	}
}
