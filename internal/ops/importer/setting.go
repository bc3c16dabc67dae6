package importer

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// Setting is one of an old file, and what became of it.
type Setting struct {
	File   string `json:"file"`
	Line   int    `json:"line,omitempty"`
	Name   string `json:"name"`
	Value  string `json:"value,omitempty"` // never a password
	Became Fate   `json:"became"`
	// Key is what stands for it in Baton's configuration, or what could.
	Key string `json:"key,omitempty"`
	Why string `json:"why,omitempty"`

	list []string // the values of one that has several
}

// Fate is what can become of a setting.
type Fate string

// The fates.
const (
	Taken    Fate = "taken"    // it stands in the configuration
	ByItself Fate = "built-in" // Baton does it, or does without it, and needs no setting
	NoEqual  Fate = "no-equal" // Baton has nothing like it, or somebody has to decide
	Unknown  Fate = "unknown"  // nobody has told this package of it
)

// rule says what becomes of the settings of some names.
type rule struct {
	names string // patterns as those of path.Match, separated by spaces
	fate  Fate
	why   string
	// take puts it into the configuration. It may change what is said of the setting.
	take func(d *draft, s *Setting)
}

// apply finds the first rule for a setting, follows it, and keeps in mind what became of it.
func (d *draft) apply(rules []rule, s Setting) {
	s.Became, s.Why = Unknown, "baton import does not know it"
	i := slices.IndexFunc(rules, func(r rule) bool {
		return slices.ContainsFunc(strings.Fields(r.names), func(pattern string) bool {
			fits, _ := path.Match(strings.ToLower(pattern), strings.ToLower(s.Name))
			return fits
		})
	})
	if i >= 0 {
		s.Became, s.Why = rules[i].fate, rules[i].why
		switch off := slices.Contains([]string{"", "0", "false", "off", "no"}, strings.ToLower(s.Value)); {
		case rules[i].take != nil:
			rules[i].take(d, &s)
		case s.Became == NoEqual && off:
			s.Became, s.Why = ByItself, "it is off, or empty"
		}
	}
	d.add(s)
}

// add keeps in mind what became of a setting.
func (d *draft) add(s Setting) {
	if s.Value != "" && secretName.MatchString(s.Name) {
		s.Value = "(secret)"
	}
	d.settings = append(d.settings, s)
}

var secretName = regexp.MustCompile(
	`(?i)password|passwd|secret|token|credential|auth_?pass|[-_]pass$|^(rpl)?user$|webhook|slack-url|teams-url|vault|access-key`)

// taken says that a setting stands in the configuration.
func (s *Setting) taken(key, value string) {
	s.Became, s.Key = Taken, key
	if value != "" {
		s.Key += ": " + value
	}
}

// yes reads what these tools take for true.
func yes(text string) bool {
	return slices.Contains([]string{"1", "true", "yes", "on"}, strings.ToLower(text))
}
