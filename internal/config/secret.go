package config

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
)

// Secret is a password. However it is printed, logged or encoded, it does not
// show; only Reveal does. The text is behind a pointer because package fmt does
// not ask the methods of a value in an unexported field.
type Secret struct{ text *string }

const hidden = "(secret)"

// NewSecret hides a text.
func NewSecret(text string) Secret { return Secret{&text} }

// Reveal returns the text, for the server alone; that of the zero Secret is
// empty.
func (s Secret) Reveal() string {
	if s.text == nil {
		return ""
	}
	return *s.text
}

// Format writes a placeholder, whatever the verb.
func (s Secret) Format(f fmt.State, _ rune) { io.WriteString(f, hidden) }

// String returns a placeholder.
func (s Secret) String() string { return hidden }

// MarshalText returns a placeholder.
func (s Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// LogValue returns a placeholder.
func (s Secret) LogValue() slog.Value { return slog.StringValue(hidden) }

// Passwords are those that this node needs. A witness has that for probes
// only; an empty one means that the account has none.
type Passwords struct {
	Agent       Secret
	Replication Secret
	Probe       Secret
	Writer      Secret
	Endpoints   []Secret   // of Config.Endpoints, in that order
	Neighbors   [][]Secret // of each endpoint's, in that order
	Notify      []NotifySecrets
	Store       Secret            // of an external one
	Login       Secret            // the client secret of OpenID Connect; zero if it cannot be read
	Prometheus  map[string]Secret // by the name of the check
}

// Hidden are all of them, for what must not show them.
func (p Passwords) Hidden() []string {
	var all []string
	secrets := append([]Secret{p.Agent, p.Replication, p.Probe, p.Writer, p.Store, p.Login}, p.Endpoints...)
	secrets = slices.AppendSeq(secrets, maps.Values(p.Prometheus))
	for _, s := range p.Endpoints {
		if _, half, ok := strings.Cut(s.Reveal(), ":"); ok && keysShape.MatchString(s.Reveal()) {
			secrets = append(secrets, NewSecret(strings.TrimSpace(half))) // of ID:SECRET
		}
	}
	for _, of := range p.Neighbors {
		secrets = append(secrets, of...)
	}
	for _, n := range p.Notify {
		secrets = append(secrets, n.URL, n.Secret, n.Password)
	}
	for _, s := range secrets {
		if s.Reveal() != "" {
			all = append(all, s.Reveal())
		}
	}
	return all
}

// Passwords reads the password files that this node needs.
func (c *Config) Passwords() (Passwords, Findings) {
	var p Passwords
	var found Findings
	block, s := c.ownBlock()
	p.Probe = c.secret(&found, block+".probe.password_file", s.Probe.PasswordFile)
	if !c.Witness() {
		p.Agent = c.secret(&found, block+".password_file", s.PasswordFile)
		if s.Writer.PasswordFile == s.Probe.PasswordFile {
			p.Writer = p.Probe
		} else {
			p.Writer = c.secret(&found, block+".writer.password_file", s.Writer.PasswordFile)
		}
		p.Replication = c.secret(&found, block+".replication.password_file", s.Replication.PasswordFile)
	}

	p.Store = c.secret(&found, "store.password_file", c.Store.PasswordFile)
	p.Endpoints, p.Neighbors = make([]Secret, len(c.Endpoints)), make([][]Secret, len(c.Endpoints))
	for i, e := range c.Endpoints {
		b, _ := c.blockOf(i)
		if !c.LeadsEndpoint(i) {
			continue
		}
		path := at("endpoints", i, b.kind)
		if b.secret != "" {
			p.Endpoints[i] = c.secret(&found, path+"."+b.secret, e.value(b.kind, b.secret).String(), b.holds()...)
		}
		for j, n := range e.BGP.Neighbors {
			p.Neighbors[i] = append(p.Neighbors[i], c.secret(&found, at(path+".neighbors", j, "password_file"), n.PasswordFile,
				forSession))
		}
	}

	p.Login = c.secret(new(Findings), "http.login.secret_file", c.HTTP.Login.SecretFile) // the agent starts without it
	p.Prometheus = map[string]Secret{}
	for i, q := range c.Health.Prometheus {
		p.Prometheus[q.Name] = c.secret(&found, at("health.prometheus", i, "password_file"), q.PasswordFile)
		if u, err := url.Parse(q.URL); err == nil && q.PasswordFile == "" {
			password, _ := u.User.Password()
			p.Prometheus[q.Name] = NewSecret(password)
		}
	}

	notify, bad := c.NotifySecrets()
	p.Notify = notify
	return p, append(found, bad...).sorted()
}

// NotifySecrets reads the files of notify.targets, in that order.
func (c *Config) NotifySecrets() (all []NotifySecrets, found Findings) {
	for i, t := range c.Notify.Targets {
		path := at("notify.targets", i, "")
		all = append(all, NotifySecrets{
			URL:      c.secret(&found, path+".url_file", t.URLFile, isURL),
			Secret:   c.secret(&found, path+".secret_file", t.SecretFile),
			Password: c.secret(&found, path+".password_file", t.PasswordFile),
		})
	}
	return all, found
}

// secret reads what a file holds that a key names; nothing if it names none. What is wrong
// with the file, or with its content, is found.
func (c *Config) secret(found *Findings, path, file string, content ...wrong) Secret {
	if file == "" {
		return Secret{}
	}
	text, what, mend := readPassword(file)
	for _, judge := range content {
		if what == "" {
			if what, mend = judge(text); what != "" {
				what = file + " " + what
			}
		}
	}
	if what != "" {
		*found = append(*found, c.finding(path, what, mend))
	}
	return NewSecret(text)
}

func isURL(text string) (what, mend string) {
	if strings.HasPrefix(text, "https://") || strings.HasPrefix(text, "http://") {
		return "", ""
	}
	return "holds no URL", "write the address there as the chat gives it, on one line"
}

// maxSessionPassword is the most that TCP MD5 takes.
const maxSessionPassword = 80

func forSession(text string) (what, mend string) {
	if len(text) <= maxSessionPassword {
		return "", ""
	}
	return fmt.Sprintf("holds %d characters", len(text)),
		fmt.Sprintf("use up to %d: TCP MD5 takes no more", maxSessionPassword)
}

var keysShape = regexp.MustCompile(`^\s*[^\s:]+\s*:\s*\S+\s*$`)

// holds are the forms that a block's secret has to have: most vendors' keys have one.
func (b endpointBlock) holds() []wrong {
	if b.secret != "keys_file" || b.kind == "cloudflare" {
		return nil
	}
	return []wrong{func(text string) (what, mend string) {
		if keysShape.MatchString(text) {
			return "", ""
		}
		return "does not hold ID:SECRET on one line", "write the ID of the key there, a colon, and the secret"
	}}
}

// ownBlock is where the file describes this node's server, and the server.
func (c *Config) ownBlock() (path string, s Server) {
	for i, n := range c.Nodes {
		if n.Name == c.Node && n.Server != nil {
			return at("nodes", i, "server"), *n.Server
		}
	}
	return "server", c.Server
}

// finding is an error at a key of the file. A key of a node's own block that
// the file does not say is looked for in the common one.
func (c *Config) finding(path, what, mend string) Finding {
	if _, said := c.lines[path]; !said && pattern(path) != path {
		if _, common := c.lines[pattern(path)]; common {
			path = pattern(path)
		}
	}
	file, line := c.place(c.where(path))
	return Finding{File: file, Line: line, Key: path, What: what, Mend: mend, Severity: Error}
}

// PasswordFrom reads a password that stands in a file, on one line.
func PasswordFrom(file string) (Secret, error) {
	text, what, mend := readPassword(file)
	if what != "" {
		return Secret{}, fmt.Errorf("%s; %s", what, mend)
	}
	return NewSecret(text), nil
}

// maxPassword is how long a password file may be, in bytes.
const maxPassword = 4096

// readPassword returns the one line of a file that not everybody may read.
func readPassword(file string) (text, what, mend string) {
	f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe must not hang the agent
	if err != nil {
		return "", fmt.Sprintf("read %s: %s", file, cause(err)), "write the password into it, on one line, with mode 0600"
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return "", fmt.Sprintf("look at %s: %s", file, cause(err)), "give a file that can be read"
	case !info.Mode().IsRegular():
		return "", file + " is no regular file", "give a file that holds the password on one line"
	case info.Mode().Perm()&0o007 != 0:
		return "", fmt.Sprintf("everybody on this host may open %s (mode %04o)", file, info.Mode().Perm()),
			"chmod 0600 " + file
	}

	content, err := io.ReadAll(io.LimitReader(f, maxPassword+1))
	if err != nil {
		return "", fmt.Sprintf("read %s: %s", file, cause(err)), "give a file that can be read"
	}
	text = strings.TrimRight(string(PlainText(content)), "\r\n")
	switch {
	case text == "":
		return "", file + " is empty", "write the password into it, on one line"
	case len(content) > maxPassword, strings.ContainsAny(text, "\r\n\x00"):
		return "", file + " holds more than one line", "write the password into it, on one line"
	}

	return text, "", ""
}
