// Package importer answers what the configuration of another failover manager says in
// Baton's words, and what became of each of its settings.
//
// It reads files and changes nothing. The rules that must not be broken: no setting is
// passed over in silence, no password is shown, and what a file does not know is asked for,
// all at once, and never guessed.
package importer

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
)

// tool is a failover manager whose files can be read.
type tool struct {
	name string
	// is reports whether a text looks like one of its files.
	is   func(text string) bool
	read func(d *draft, files []file) error
}

func tools() []tool {
	return []tool{
		{"orchestrator", isOrchestrator, readOrchestrator},
		{"replication-manager", isReplicationManager, readReplicationManager},
		{"mha", isMHA, readMHA},
		{"keepalived", isKeepalived, readKeepalived},
		{"mysync", isMySync, readMySync},
	}
}

// Tools names all of them.
func Tools() (names []string) {
	for _, t := range tools() {
		names = append(names, t.name)
	}
	return names
}

// file is one that a person gave.
type file struct {
	path, text string
}

// Options are what a person says besides the files.
type Options struct {
	// Known is what the files may not know. What stands here counts, whatever they say.
	Known generate.Options
	// UnitOf is the systemd unit of a flavor's servers, for where Known has none.
	UnitOf func(flavor string) string
	// From names the tool; empty: the files' contents tell.
	From string
	// Files are to be read. Several are of one cluster, and may be of several tools.
	Files []string
}

// Import is what was made of the files.
type Import struct {
	// Text is the configuration. Where something is missing it says so in capital letters.
	Text     []byte
	Settings []Setting
	// Missing is what no file knows, and what else keeps an agent from starting with Text.
	Missing config.Findings
	// Secrets are the files that belong beside the configuration, by their names.
	Secrets map[string]config.Secret
}

// Read reads the files of other tools.
func Read(o Options) (Import, error) {
	byTool, err := sorted(o)
	if err != nil {
		return Import{}, err
	}
	d := newDraft(o)
	for _, t := range tools() {
		if files := byTool[t.name]; len(files) > 0 {
			if err := t.read(d, files); err != nil {
				return Import{}, err
			}
		}
	}
	return d.finish(o.Files), nil
}

// sorted reads the files and says whose they are. What is wrong is reported all at once.
func sorted(o Options) (map[string][]file, error) {
	if o.From != "" && !slices.Contains(Tools(), o.From) {
		return nil, fmt.Errorf("--from %s: baton reads the files of %s", o.From, strings.Join(Tools(), ", "))
	}
	byTool := map[string][]file{}
	var wrong []error
	for _, path := range o.Files {
		f, err := open(path)
		if err != nil {
			wrong = append(wrong, err)
			continue
		}
		name := o.From
		if i := slices.IndexFunc(tools(), func(t tool) bool { return t.is(f.text) }); name == "" && i >= 0 {
			name = tools()[i].name
		}
		if name == "" {
			wrong = append(wrong, fmt.Errorf("%s: it looks like no file of %s; if it is one, say --from",
				path, strings.Join(Tools(), ", ")))
			continue
		}
		byTool[name] = append(byTool[name], f)
	}
	return byTool, errors.Join(wrong...)
}

// maxFile is how long a file may be, in bytes.
const maxFile = 4 << 20

// open reads a file as its editor has saved it.
func open(path string) (file, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return file{}, fmt.Errorf("read %s: %w", path, errors.Unwrap(err))
	case !info.Mode().IsRegular():
		return file{}, fmt.Errorf("read %s: it is no regular file", path)
	case info.Size() > maxFile:
		return file{}, fmt.Errorf("read %s: it is longer than %d bytes", path, maxFile)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return file{}, fmt.Errorf("read %s: %w", path, errors.Unwrap(err))
	}
	text := plain(content)
	if strings.TrimSpace(text) == "" {
		return file{}, fmt.Errorf("read %s: it is empty", path)
	}
	return file{path, text}, nil
}

// fence is what a page has around the file that it shows.
var fence = regexp.MustCompile("(?m)^```.*$")

// plain is a text in UTF-8 with Unix's ends of lines. What is in another encoding is taken
// for that of Western Windows: of these files, only comments are written in more than ASCII.
func plain(content []byte) string {
	content = config.DecodeText(content)
	if !utf8.Valid(content) {
		content, _ = charmap.Windows1252.NewDecoder().Bytes(content) // it has no invalid bytes
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u00a0", " ").Replace(string(content))
	return fence.ReplaceAllString(strings.TrimRight(text, "\x1a\x00"), "")
}

// base is the name of a file without its endings.
func base(path string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	return name
}
