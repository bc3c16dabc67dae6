// Command manual writes what packages have beside the programs, all of it from the programs
// themselves: pages for man(1), the shells' completions, and the front page of the
// documentation. What belongs to baton-lab is in a directory lab.
//
//	manual DIRECTORY
//
// SOURCE_DATE_EPOCH is the day that stands below the pages (default: today).
//
// It is no command of baton, which would have to carry the writer of manual pages along.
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
	if err := write(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func write(dir string) error {
	root := cli.Commands()
	return errors.Join(
		writeCommandPages(root, filepath.Join(dir, "man1")),
		writeCommandPages(labcli.Commands(), filepath.Join(dir, "lab", "man1")),
		writeConfigurationPage(filepath.Join(dir, "man5")),
		writeCompletions(root, filepath.Join(dir, "completion")),
		writeFrontPages(filepath.Join(dir, "doc")),
	)
}

// writeCommandPages writes baton.1, and one page for each command: `man baton status`
// finds baton-status.1.
func writeCommandPages(cmd *cobra.Command, dir string) error {
	cmd.DisableAutoGenTag = true // it has the day of the build in it
	for _, sub := range cmd.Commands() {
		another := sub.DisableFlagParsing // program's, which has pages of its own
		if sub.IsAvailableCommand() && !sub.IsAdditionalHelpTopicCommand() && !another {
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

// writeFrontPages writes the pages that stand above docs/ in the sources, and beside its
// pages in a package.
func writeFrontPages(dir string) error {
	for _, page := range []string{"README.md", "README.zh.md", "ARCHITECTURE.md", "CHANGELOG.md"} {
		text, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		text = bytes.ReplaceAll(text, []byte("](docs/"), []byte("]("))
		if err := writeFile(filepath.Join(dir, page), text); err != nil {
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
