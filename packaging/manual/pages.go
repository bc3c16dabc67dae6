package main

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// frontPages lists the repository's top-level pages. A package installs them in the same directory
// as the pages from docs/.
var frontPages = []string{"README.md", "README.zh.md", "ARCHITECTURE.md", "CHANGELOG.md"}

// sourceURL is the address of the repository's files that the packages do not contain.
const sourceURL = "https://github.com/baton-db/baton/blob/HEAD/"

// writeDocumentation copies docs/ and the front pages of a repository to dir, and adjusts the links.
func writeDocumentation(repository fs.FS, dir string) error {
	if err := writeMovedPages(repository, dir); err != nil {
		return err
	}
	return fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		packaged, ok := packagedPath(name)
		switch {
		case err != nil:
			return err
		case entry.IsDir() && !ok && name != ".":
			return fs.SkipDir
		case entry.IsDir() || !ok:
			return nil
		}
		content, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		if path.Ext(name) == ".md" {
			content = []byte(adjustLinks(name, string(content)))
		}
		to := filepath.Join(dir, packaged)
		if err := writeFile(to, content); err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil || info.Mode()&0o100 == 0 {
			return err
		}
		return os.Chmod(to, 0o755) // keep example scripts executable
	})
}

// movedPagePattern matches an entry of docs/moved.md, and captures the old path and the link.
var movedPagePattern = regexp.MustCompile("(?m)^- `docs/(.+)`: (.+)$")

// writeMovedPages writes a link to the current page at each path that only earlier builds print.
func writeMovedPages(repository fs.FS, dir string) error {
	list, err := fs.ReadFile(repository, "docs/moved.md")
	if err != nil {
		return err
	}
	for _, m := range movedPagePattern.FindAllStringSubmatch(string(list), -1) {
		toRoot := strings.Repeat("../", strings.Count(m[1], "/"))
		link := strings.Replace(m[2], "](", "]("+toRoot, 1)
		if err := writeFile(filepath.Join(dir, m[1]), []byte("# This page has moved\n\nSee "+link+".\n")); err != nil {
			return err
		}
	}
	return nil
}

// packagedPath returns the path of a file of the repository in the package's documentation
// directory, and false if the package does not contain the file.
func packagedPath(name string) (string, bool) {
	if name == "docs/README.md" {
		return "index.md", true // the repository's README.md is in the same directory
	}
	if rest, ok := strings.CutPrefix(name+"/", "docs/"); ok {
		return path.Clean(rest), true
	}
	return name, slices.Contains(frontPages, name)
}

// relativeLinkPattern matches a Markdown link to a file, and captures the file and the anchor.
var relativeLinkPattern = regexp.MustCompile(`\]\(([\w./-]+)(#[^)\s]*)?\)`)

// adjustLinks points the links of a page to the packaged files, or else to the repository.
func adjustLinks(page, text string) string {
	from, _ := packagedPath(page)
	return relativeLinkPattern.ReplaceAllStringFunc(text, func(link string) string {
		m := relativeLinkPattern.FindStringSubmatch(link)
		target := path.Join(path.Dir(page), m[1])
		if to, ok := packagedPath(target); ok {
			target, _ = filepath.Rel(path.Dir(from), to) // both paths are relative, so this cannot fail
		} else {
			target = sourceURL + target
		}
		return "](" + target + m[2] + ")"
	})
}
