package join

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/config/generate"
	"github.com/baton-db/baton/internal/core/cluster"
)

// Limits of what is carried: it travels in one piece.
const (
	mostOfAFile = 128 << 10
	mostOfAll   = 512 << 10
)

// Files returns everything that a new node needs, and what is wrong with that. Without a
// certificate it is only looked whether the node can be.
func Files(c *config.Config, n config.Node, own Pair) (b Bundle, found config.Findings) {
	refuse := func(err error) (Bundle, config.Findings) {
		return b, config.Findings{{Problem: err.Error(), Severity: config.Error}}
	}
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(o config.Node) bool { return o.Name == n.Name })
	text, err := c.TextForNode(n, append(others, n))
	if err != nil {
		return refuse(err)
	}
	b = Bundle{Cluster: c.Cluster, Node: n.Name}
	file, err := filepath.Abs(c.File)
	if err != nil {
		return refuse(err)
	}
	dir := filepath.Dir(file)
	if b.Files, err = beside(dir, c.FilesToCopy(), []string{file, c.TLS.Cert, c.TLS.Key}); err != nil {
		return refuse(err)
	}
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(c.File); err == nil {
		mode = info.Mode().Perm()
	}
	b.Files = append(b.Files, File{Path: ConfigFile, Mode: mode, Content: []byte(text)})

	next, found := tried(c, dir, []byte(text))
	if next == nil {
		return b, found
	}
	for _, f := range []struct {
		key, path string
		mode      fs.FileMode
		content   []byte
	}{{"tls.cert", next.TLS.Cert, 0o644, own.Cert}, {"tls.key", next.TLS.Key, 0o600, own.Key}} {
		name, err := filepath.Rel(dir, f.path)
		if err != nil || !filepath.IsLocal(name) {
			found = append(found, config.Finding{Key: f.key, Problem: f.path + " is outside of " + dir,
				Remedy:   "a new node's certificate is put beside its configuration: write tls." + f.key + " as a path there",
				Severity: config.Error})
			continue
		}
		b.Files = slices.DeleteFunc(b.Files, func(o File) bool { return o.Path == name })
		if len(f.content) > 0 {
			b.Files = append(b.Files, File{Path: name, Mode: f.mode, Content: f.content})
		}
	}

	for _, file := range next.FilesToCopy() {
		name, err := filepath.Rel(dir, file)
		inside := err == nil && filepath.IsLocal(name)
		if own := next.Server; next.IsWitness() && file != own.Probe.PasswordFile &&
			(file == own.PasswordFile || file == own.Replication.PasswordFile) {
			b.Files = slices.DeleteFunc(b.Files, func(f File) bool { return f.Path == name })
			continue // it connects to no server but to look at it
		}
		if inside && (slices.ContainsFunc(b.Files, func(f File) bool { return f.Path == name }) ||
			file == next.TLS.Cert || file == next.TLS.Key) {
			continue
		}
		b.Lacks = append(b.Lacks, file)
	}
	slices.SortFunc(b.Files, func(x, y File) int { return strings.Compare(x.Path, y.Path) })
	return b, found
}

// tried reads the new node's configuration as it will be there.
func tried(c *config.Config, dir string, text []byte) (*config.Config, config.Findings) {
	next, found := config.Parse(filepath.Join(dir, ConfigFile), text)
	for i := range found {
		found[i].File, found[i].Line = "", 0 // of a file that the person has not written
	}
	if next == nil {
		return nil, found
	}
	if next.IsWitness() {
		return next, found
	}
	// A witness has no passwords of the servers, and could not give them.
	_, bad := next.Passwords()
	for i := range bad {
		bad[i].File, bad[i].Line = "", 0
		if c.IsWitness() {
			bad[i].Remedy = "ask a node with a server: this one is a witness, and does not have its passwords"
		}
	}
	return next, append(found, bad...)
}

// beside are the files in the directory of the configuration but this node's own. Keys are
// among them only if the configuration names them.
func beside(dir string, named, own []string) (all []File, err error) {
	sum := 0
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		name := d.Name()
		switch {
		case err != nil:
			return err
		case path == dir:
			return nil
		case strings.HasPrefix(name, ".") && d.IsDir():
			return filepath.SkipDir
		case d.IsDir(), strings.HasPrefix(name, "."), strings.HasSuffix(name, "~"), strings.Contains(name, ".dpkg-"),
			strings.Contains(name, ".rpm"), name == generate.OptionFileName, slices.Contains(own, path):
			return nil
		}
		info, err := os.Stat(path) // a link's target counts
		if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			return nil
		}
		if err != nil {
			return err
		}
		isNamed := slices.Contains(named, path)
		if info.Size() > mostOfAFile && !isNamed {
			return nil // whatever that is, an agent does not need it
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if !isNamed && bytes.Contains(content, []byte("PRIVATE KEY")) {
			return nil
		}
		if sum += len(content); sum > mostOfAll {
			return fmt.Errorf("there is more beside the configuration than a new node can be given: move what Baton does not need out of %s", dir)
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		all = append(all, File{Path: rel, Mode: info.Mode().Perm(), Content: content})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the files of this node for the new one: %w", err)
	}
	return all, nil
}

// ByHand says what a person has to see to, as no agent can, so that endpoints lead to a new
// node as well.
func ByHand(c *config.Config, n config.Node) []string {
	var notes []string
	add := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	ports := fmt.Sprintf("%d and %d", c.Store.PeerPort, c.PeerLink.Port)
	if c.Store.External() {
		ports = fmt.Sprint(c.PeerLink.Port)
	}
	if n.Role == cluster.DataRole {
		ports = fmt.Sprintf("%d, ", c.ServerOf(n.Name).Port) + ports
	}
	add("a firewall between the hosts must let %s through to the ports %s of the others, and them to it", n.Address, ports)
	if c.Store.External() {
		add("the store of store.endpoints must let %s in, too", n.Address)
	}
	if n.Role != cluster.DataRole {
		return notes
	}

	var devices []string
	for _, a := range c.Addresses {
		devices = append(devices, a.Interface)
	}
	for _, a := range c.Readers.Addresses {
		devices = append(devices, a.Interface)
	}
	slices.Sort(devices)
	if devices = slices.Compact(devices); len(devices) > 0 {
		add("%s must have the network interface %s, which takes the virtual addresses", n.Name, strings.Join(devices, ", "))
	}
	for i, e := range c.Endpoints {
		switch kind := c.EndpointKindOf(i); kind {
		case "bgp", "frr":
			add("endpoint %s: the routers must take %s for a neighbour", e.Name, n.Address)
		case "aws_eip", "aws_route", "aws_secondary_ip", "aliyun_eip", "aliyun_havip", "tencent_havip":
			add("endpoint %s: the host of %s must be in the same network of the cloud, and its role or keys allow to move the address", e.Name, n.Name)
		case "haproxy", "nginx", "mysqlrouter", "proxysql", "template":
			if c.IsPerNodeEndpoint(i) {
				add("endpoint %s: install the same program on %s if clients connect there", e.Name, n.Name)
			}
		}
	}
	if len(c.HTTP.Listen) > 0 {
		add("load balancers that ask /primary or /replica have a list of hosts of their own: add %s there", n.Address)
	}
	return notes
}
