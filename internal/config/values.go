package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"strings"

	"github.com/baton-db/baton/internal/platform/tmpl"
)

// wrong says what is wrong with one text, and what to write instead; nothing if it is right.
type wrong func(text string) (what, mend string)

// fits has the value, or each word of a list, be of a shape; see shaped. Without a mend the
// key's example is it.
func (k Key) fits(shape func(string) bool, isNot, mend string) Key {
	return k.checked(shaped(shape, isNot, cmp.Or(mend, "write it as "+strings.Trim(k.Example, `[]'"`))))
}

// shaped has a text be of a shape; isNot is what is said of others.
func shaped(shape func(string) bool, isNot, mend string) wrong {
	return func(text string) (string, string) {
		if shape(text) {
			return "", ""
		}
		return fmt.Sprintf("%q %s", text, isNot), mend
	}
}

func (k Key) checked(w wrong) Key { k.wrong = w; return k }

// once has each value stand once: among the words of a list, or in the entries of a block.
func (k Key) once(mend string) Key { k.twice = mend; return k }

// command says that a list is the words of one.
func (k Key) command() Key { k.shellless = true; return k }

// needed is required, with the key's example as the mend.
func (k Key) needed() Key { return k.required("write it, such as " + k.Example) }

var nameShape = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

const nameMend = "use lower-case letters, digits and dashes, at most 32"

// names says that each entry of a block has a name of its own.
func (k Key) names(article, noun string) Key {
	return k.fits(nameShape.MatchString, "is no name for "+article+" "+noun, nameMend).once("give every " + noun +
		" its own name")
}

// judgeValues finds what is wrong with single values that the file says.
func (l *loader) judgeValues() {
	seen := map[string]map[string]int{}
	judge := func(k Key, among, path, text string) {
		if k.twice != "" {
			if seen[among] == nil {
				seen[among] = map[string]int{}
			}
			l.once(seen[among], path, text, k.twice)
		}
		if k.wrong != nil && text != "" {
			l.check(path, text, k.wrong)
		}
	}

	each(reflect.ValueOf(l.cfg).Elem(), "", func(path string, v reflect.Value) {
		k, _ := l.table.row(path)
		if k.wrong == nil && k.twice == "" && !k.shellless || !l.said(path) || !l.cfg.applies(path) {
			return
		}
		words, list := v.Interface().([]string)
		switch {
		case k.shellless:
			l.judgeCommand(path, words)
		case list:
			for i, word := range words {
				judge(k, path, at(path, i, ""), word)
			}
		default:
			judge(k, k.Path, path, write(v))
		}
	})
}

// check reports what is wrong with a text.
func (l *loader) check(path, text string, w wrong) {
	if what, mend := w(text); what != "" {
		l.report(path, what, mend)
	}
}

// once reports a value that stood somewhere before.
func (l *loader) once(seen map[string]int, path, value, mend string) {
	if value == "" {
		return
	}
	if line, twice := seen[value]; twice {
		l.report(path, fmt.Sprintf("%s stands on %s already", value, l.cfg.onLine(line)), mend)
		return
	}
	seen[value] = l.cfg.where(path)
}

// judgeCommand: a command is a list of words.
func (l *loader) judgeCommand(path string, words []string) {
	if len(words) == 1 && strings.ContainsAny(words[0], " \t") {
		l.report(path, fmt.Sprintf("%q is one word with spaces in it, and no shell takes it apart", words[0]),
			"write ["+strings.Join(strings.Fields(words[0]), ", ")+"]")
	}
}

// oneOf reports a word that is none of some, and guesses which was meant.
func (l *loader) oneOf(path, word, isNot string, known []string) {
	mend := "use " + orList(known)
	if near, ok := nearest(word, known); ok {
		mend = fmt.Sprintf("did you mean %s?", near)
	}
	l.report(path, fmt.Sprintf("%q %s", word, isNot), mend)
}

// together reports one of two keys without the other.
func (l *loader) together(path, one, other, what, mend string) {
	if (one == "") != (other == "") {
		l.report(path, what, mend)
	}
}

func (l *loader) judgeLogin(block, user, passwordFile string) {
	l.together(block+".user", user, passwordFile, "a user and a password belong together",
		"give both user and password_file, or neither")
}

func (l *loader) judgeTLS(block string, t TLS) {
	l.together(block+".tls", t.Cert, t.Key, "a certificate and its key belong together",
		"give both tls.cert and tls.key, or neither")
}

// isAddress: of a host, and without an interface.
func isAddress(text string) bool {
	a, err := netip.ParseAddr(text)
	return err == nil && a.Zone() == ""
}

func isAddressWithPort(text string) bool {
	a, err := netip.ParseAddrPort(text)
	return err == nil && a.Port() != 0
}

// isServer: an address or a name, with a port.
func isServer(text string) bool {
	host, port, err := net.SplitHostPort(text)
	return err == nil && host != "" && port != ""
}

// isWeb: an URL of something that is asked by HTTP.
func isWeb(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// urlOf: it is one, of a server that is asked by HTTP, and holds no password.
func urlOf(whose, like string) wrong {
	return func(text string) (what, mend string) {
		if !isWeb(text) {
			return fmt.Sprintf("%q is no URL of %s", redacted(text), whose), "write it as " + like
		}
		if u, _ := url.Parse(text); u.User != nil {
			return "a password in a URL would be shown to everybody", "write it without, as " + like + "; secrets are in files"
		}
		return "", ""
	}
}

// redacted is what may be shown of a text that could be an URL with a password.
func redacted(s string) string {
	if i := strings.LastIndexByte(s, '@'); i >= 0 {
		return "…" + s[i:]
	}
	return s
}

// template: it can be rendered.
func template(text string) (what, mend string) {
	if _, err := tmpl.Parse(text, ""); err != nil {
		return "is no template: " + err.Error(), "mend it; docs/endpoints/configuration-centres.md says what templates know"
	}
	return "", ""
}

// templateURL: only what comes after the host may be a template.
func templateURL(text string) (what, mend string) {
	if what, mend = template(text); what != "" {
		return what, mend
	}
	before, _, _ := strings.Cut(text, "{{")
	if u, err := url.Parse(before); err == nil && u.Host == "" && (u.Scheme == "http" || u.Scheme == "https") {
		return "its host is a template", "write the host itself: a request goes to one host and no other"
	}
	return urlOf("a server", "https://config.example.com/path")(before)
}

func expression(text string) (what, mend string) {
	if _, err := regexp.Compile(text); err != nil {
		return "is no regular expression: " + strings.TrimPrefix(err.Error(), "error parsing regexp: "),
			"mend it; the syntax is that of RE2"
	}
	return "", ""
}
