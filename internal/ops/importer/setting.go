package importer

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/platform/redact"
)

// Setting is a setting from an imported file, with the outcome of its import.
type Setting struct {
	File    string  `json:"file"`
	Line    int     `json:"line,omitempty"`
	Name    string  `json:"name"`
	Value   string  `json:"value,omitempty"` // the setting's value, with passwords redacted
	Outcome Outcome `json:"became"`
	// Key is the equivalent key in Baton's configuration, or a key that could replace the setting.
	Key string `json:"key,omitempty"`
	Why string `json:"why,omitempty"`
	// IsDefault is true if the setting was not imported and its value is empty or the old tool's
	// default.
	IsDefault bool `json:"default,omitempty"`

	list           []string // the elements, if the value is a list
	isPolicyChange bool
}

// Outcome is how the importer handled a setting.
type Outcome string

// The possible outcomes of importing a setting.
const (
	Imported     Outcome = "taken"    // the setting was written to the configuration
	BuiltIn      Outcome = "built-in" // Baton does this automatically or does not need it
	NoEquivalent Outcome = "no-equal" // Baton has no equivalent, or the operator must decide
	Unknown      Outcome = "unknown"  // no rule matches the setting
)

// importRule specifies how the settings with matching names are imported.
type importRule struct {
	names   string // path.Match patterns, separated by spaces
	outcome Outcome
	why     string
	// action writes the setting to the configuration. It may change the setting's outcome and
	// explanation.
	action func(d *configDraft, s *Setting)
}

// applyRules applies the first rule that matches the setting and records the outcome.
func (d *configDraft) applyRules(rules []importRule, s Setting) {
	s.Outcome, s.Why = Unknown, "baton import does not know this setting"
	if r, ok := findRule(rules, s.Name); ok {
		s.Outcome, s.Why = r.outcome, r.why
		switch {
		case r.action != nil:
			r.action(d, &s)
		case s.Outcome == NoEquivalent && isFalseOrEmpty(s.Value):
			s.Outcome, s.Why = BuiltIn, "it is disabled or empty"
		}
	}
	d.recordSetting(s)
}

// findRule returns the first rule that matches the name of a setting.
func findRule(rules []importRule, name string) (importRule, bool) {
	for _, r := range rules {
		for pattern := range strings.FieldsSeq(r.names) {
			if fits, _ := path.Match(strings.ToLower(pattern), strings.ToLower(name)); fits {
				return r, true
			}
		}
	}
	return importRule{}, false
}

// recordSetting adds a setting to the report, with secret values redacted.
func (d *configDraft) recordSetting(s Setting) {
	if s.Value != "" && secretNamePattern.MatchString(s.Name) {
		s.Value = "(secret)"
	}
	s.Value = redact.RemoveCredentials(s.Value)
	d.settings = append(d.settings, s)
}

var secretNamePattern = regexp.MustCompile(
	`(?i)password|passwd|secret|token|credential|auth_?pass|[-_]pass$|^(rpl)?user$|webhook|slack-url|teams-url|vault|access-key|^authentication$`)

// markImported records that the setting was written to the given configuration key.
func (s *Setting) markImported(key, value string) {
	s.Outcome, s.Key = Imported, key
	if value != "" {
		s.Key += ": " + value
	}
}

// isFalseOrEmpty reports whether text is empty, or one of the values that the imported tools accept
// as false.
func isFalseOrEmpty(text string) bool {
	return slices.Contains([]string{"", "0", "false", "off", "no"}, strings.ToLower(text))
}
