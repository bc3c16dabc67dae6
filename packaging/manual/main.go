// Command manual generates the supporting files for the packages: man pages, shell completions, and
// the documentation. The man pages and completions come from the programs' own
// command definitions. Files for baton-lab go to the subdirectory lab.
//
//	manual DIRECTORY
//
// SOURCE_DATE_EPOCH sets the date in the man pages (default: today).
//
// It is a separate program so that baton does not need to link the man page generator.
package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/baton-db/baton/internal/cli"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/test/lab/labcli"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: manual DIRECTORY")
		os.Exit(2)
	}
	if err := writeAllManuals(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func writeAllManuals(dir string) error {
	root := cli.CommandTree()
	return errors.Join(
		writeCommandPages(root, filepath.Join(dir, "man1")),
		writeCommandPages(labcli.Commands(), filepath.Join(dir, "lab", "man1")),
		writeConfigurationPage(filepath.Join(dir, "man5")),
		writeCompletions(root, filepath.Join(dir, "completion")),
		writeDocumentation(os.DirFS("."), filepath.Join(dir, "doc")),
	)
}

// writeCommandPages writes baton.1 and one page per command, so that `man baton status` finds
// baton-status.1.
func writeCommandPages(cmd *cobra.Command, dir string) error {
	cmd.DisableAutoGenTag = true // the tag would contain the build date
	for _, sub := range cmd.Commands() {
		isExternal := sub.DisableFlagParsing // implemented by another program with its own pages
		if sub.IsAvailableCommand() && !sub.IsAdditionalHelpTopicCommand() && !isExternal {
			if err := writeCommandPages(sub, dir); err != nil {
				return err
			}
		}
	}

	var page bytes.Buffer
	header := &doc.GenManHeader{Section: "1", Manual: "Baton", Source: "Baton"}
	if err := doc.GenMan(cmd, header, &page); err != nil {
		return err
	}
	return writeCompressed(filepath.Join(dir, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1.gz"), page.Bytes())
}

func writeConfigurationPage(dir string) error {
	const header = "% \"BATON.YAML\" \"5\" \"\" \"Baton\" \"Baton\"\n"
	return writeCompressed(filepath.Join(dir, "baton.yaml.5.gz"), md2man.Render([]byte(header+config.ManPage())))
}

func writeCompletions(root *cobra.Command, dir string) error {
	for name, generate := range map[string]func(io.Writer) error{
		"bash": func(w io.Writer) error { return root.GenBashCompletionV2(w, true) },
		"zsh":  root.GenZshCompletion,
		"fish": func(w io.Writer) error { return root.GenFishCompletion(w, true) },
	} {
		var script bytes.Buffer
		if err := generate(&script); err != nil {
			return err
		}
		if err := writeFile(filepath.Join(dir, name), script.Bytes()); err != nil {
			return err
		}
	}
	return nil
}

func writeCompressed(name string, text []byte) error {
	var packed bytes.Buffer
	w, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		return err
	}
	if _, err := w.Write(text); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return writeFile(name, packed.Bytes())
}

func writeFile(name string, text []byte) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, text, 0o644)
}
