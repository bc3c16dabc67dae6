package cli

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/baton-db/baton/internal/coord/store"
)

// build says which build this is.
type build struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"` // built from a tree with uncommitted changes
	Time     string `json:"time,omitempty"`     // of the commit
	Go       string `json:"go"`
	Platform string `json:"platform"`
	// Store is the version of the store that is built in: a daemon asks the program that is
	// to replace it.
	Store string `json:"store"`
}

// What scripts/version.sh has the linker write here. A program that was built without it,
// as by `go install`, knows its version from the Go command.
var version, commit, committed, modified string

// Version names this build in one word, for logs and facts.
func Version() string { return thisBuild().Version }

func thisBuild() build {
	b := build{Version: "unknown", Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH, Store: store.Release()}
	if said, ok := debug.ReadBuildInfo(); ok {
		b.readInfo(said)
	}
	if version == "" {
		return b
	}

	b.Version, b.Commit, b.Modified = version, commit, modified == "true"
	if seconds, err := strconv.ParseInt(committed, 10, 64); err == nil {
		b.Time = time.Unix(seconds, 0).UTC().Format(time.RFC3339)
	}
	return b
}

// pseudoVersion is how the Go command names a commit that is no release:
// v0.0.0-20261122025823-cf39f9a400d2.
var pseudoVersion = regexp.MustCompile(`[-.](\d{14})-([0-9a-f]{12})(\+|$)`)

func (b *build) readInfo(said *debug.BuildInfo) {
	b.Version = said.Main.Version

	// From a module's address there is nothing but the version.
	if parts := pseudoVersion.FindStringSubmatch(b.Version); parts != nil {
		b.Commit = parts[2]
		if at, err := time.Parse("20060102150405", parts[1]); err == nil {
			b.Time = at.Format(time.RFC3339)
		}
	}

	for _, s := range said.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Time = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
}

// String is the build in one line.
func (b build) String() string {
	line := "baton " + b.Version
	if b.Commit != "" {
		line += " (" + b.Commit[:min(12, len(b.Commit))]
		if b.Modified {
			line += ", modified"
		}
		line += ")"
	}
	return line + " " + b.Go + " " + b.Platform
}

func newVersionCommand(e *Env) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Say which build this is", Args: NoArgs,
		Example: "  baton version\n  baton version -o json",
		RunE: func(*cobra.Command, []string) error {
			b := thisBuild()
			return e.answer(b, func(text *strings.Builder) { fmt.Fprintln(text, b) })
		},
	}
}
