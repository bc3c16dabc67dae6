package preheat

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxPages is the maximum length of a list of pages. It corresponds to a buffer pool of 256 GiB.
const maxPages = 16 << 20

// pageSet holds page numbers, keyed by tablespace name. Tablespace IDs differ between servers, but
// page numbers are the same if the data files are copies of each other.
type pageSet map[string][]uint32

var errTooManyPages = fmt.Errorf("the buffer pool page list exceeds the limit of %d pages", maxPages)

// parsePoolDump reads a server's buffer pool dump, which has one "tablespace,page" per line. It
// keeps only the pages of tables, because all other pages are specific to each server.
func parsePoolDump(r io.Reader, names map[uint32]string) (pageSet, error) {
	p := pageSet{}
	lines := bufio.NewScanner(r)
	for n := 0; lines.Scan(); n++ {
		space, page, ok := strings.Cut(lines.Text(), ",")
		number, err := strconv.ParseUint(space, 10, 32)
		in, perr := strconv.ParseUint(page, 10, 32)
		switch {
		case !ok, err != nil, perr != nil:
			return nil, fmt.Errorf("invalid line %d in the server's buffer pool dump: %q", n+1, lines.Text())
		case n >= maxPages:
			return nil, errTooManyPages
		}
		if name := names[uint32(number)]; strings.Contains(name, "/") {
			p[name] = append(p[name], uint32(in))
		}
	}
	return p, lines.Err()
}

// encode writes the pages for another node: a line with "=" and the tablespace name, followed by
// one line per page.
func (p pageSet) encode(w io.Writer) error {
	out := bufio.NewWriter(w)
	for _, name := range slices.Sorted(maps.Keys(p)) {
		fmt.Fprintf(out, "=%s\n", name)
		for _, page := range p[name] {
			fmt.Fprintln(out, page)
		}
	}
	return out.Flush() // Flush also returns the first error of the earlier writes
}

// decodePages reads the format that encode writes.
func decodePages(r io.Reader) (pageSet, error) {
	p, name, n := pageSet{}, "", 0
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) && line == "" {
			return p, nil
		}
		if err != nil {
			return nil, err
		}
		line = strings.TrimSuffix(line, "\n")
		if rest, is := strings.CutPrefix(line, "="); is {
			name = rest
			continue
		}
		page, err := strconv.ParseUint(line, 10, 32)
		if n++; err != nil || name == "" {
			return nil, fmt.Errorf("invalid page number %q", line)
		}
		if n > maxPages {
			return nil, errTooManyPages
		}
		p[name] = append(p[name], uint32(page))
	}
}

// writePoolDump writes the pages in the format of a buffer pool dump, with the local server's
// tablespace IDs. Tablespaces that the server does not have are skipped.
func (p pageSet) writePoolDump(w io.Writer, names map[uint32]string) (n int, err error) {
	out := bufio.NewWriter(w)
	for _, space := range slices.Sorted(maps.Keys(names)) {
		for _, page := range p[names[space]] {
			fmt.Fprintf(out, "%d,%d\n", space, page)
			n++
		}
	}
	return n, out.Flush()
}
