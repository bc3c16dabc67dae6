package config

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// testdata/hash/sums holds the hashes that the first release with settings comparison computes for
// the files in that directory. Nodes of that release and of this one run together during an
// upgrade.
func TestSettingsHash_CompatibleWithFirstRelease(t *testing.T) {
	sums, err := os.ReadFile("testdata/hash/sums")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(sums)) {
		want, name, _ := strings.Cut(strings.TrimSpace(line), "  ")
		text, err := os.ReadFile(filepath.Join("testdata/hash", name))
		if err != nil {
			t.Fatal(err)
		}
		cfg, found := Parse("/etc/baton/baton.yaml", text)
		if err := found.Err(); err != nil {
			t.Fatal(err)
		}
		if got := cfg.SettingsHash(); got != want {
			t.Errorf("%s has hash %s, but %s on a node that is not upgraded yet: a new key with sameOnAllNodes() needs addedLater()",
				name, got, want)
		}
	}
}

func TestSettingsHash_IgnoresNewKeyAtDefault(t *testing.T) {
	cfg := mustParse(t, strings.Replace(minimalConfig, "%s", "fast", 1))
	with := func(k Key, x any) string {
		k.Path = "timing.new"
		return cfg.hashOf(append(slices.Clone(cfg.flattenValues()),
			configValue{path: k.Path, namedPath: k.Path, key: k, v: reflect.ValueOf(x)}))
	}

	for name, tt := range map[string]struct {
		key                      Key
		defaultValue, otherValue any
	}{
		"no default":  {newKey("", Text), "", "x"},
		"one default": {newKey("", Boolean).withDefault("true"), true, false},
		"by profile":  {newKey("", Duration).withProfileDefaults("1m", "2m", "3m").withRange("1s", "1h"), time.Minute, 2 * time.Minute},
		"from another key": {newKey("", Duration).withDerivedDefault("2 × lease", defaultAsFractionOfLease(2, 1)).withRange("1ms", "1h"),
			1500 * time.Millisecond, time.Second},
		"a list": {newKey("", StringList), []string(nil), []string{"x"}},
	} {
		if with(tt.key.sameOnAllNodes().asAddedInLaterRelease(), tt.defaultValue) != cfg.SettingsHash() {
			t.Errorf("%s: the default value changes the hash", name)
		}
		if with(tt.key.sameOnAllNodes().asAddedInLaterRelease(), tt.otherValue) == cfg.SettingsHash() {
			t.Errorf("%s: a non-default value does not change the hash", name)
		}
	}
}
