package config

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// encodingVariants returns text in each of the encodings and line endings that editors use.
func encodingVariants(text string) map[string]string {
	wide := func(order binary.ByteOrder) string {
		b := make([]byte, 0, 2*len(text)+2)
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			b = append(b, 0, 0)
			order.PutUint16(b[len(b)-2:], unit)
		}
		return string(b)
	}
	return map[string]string{
		"plain UTF-8": text, "UTF-8 with BOM": "\ufeff" + text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"),
		"UTF-16": wide(binary.LittleEndian), "UTF-16 big-endian": wide(binary.BigEndian),
	}
}

func TestParse_AcceptsEditorEncodings(t *testing.T) {
	text := fmt.Sprintf(minimalConfig, FastProfile)
	want := mustParse(t, text)
	for name, saved := range encodingVariants(text) {
		if got := mustParse(t, saved); len(Diff(want, got)) > 0 || got.SettingsHash() != want.SettingsHash() {
			t.Errorf("%s: %v", name, Diff(want, got))
		}
	}
}

func TestReadPassword_AcceptsEditorEncodings(t *testing.T) {
	for name, saved := range encodingVariants("pässword \n") {
		file := filepath.Join(t.TempDir(), "password")
		if err := os.WriteFile(file, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, what, _ := readPassword(file); got != "pässword " || what != "" {
			t.Errorf("%s: got %q, %s", name, got, what)
		}
	}
}

func TestParse_AcceptsBooleanSpellingsAndQuotes(t *testing.T) {
	for text, want := range map[string]bool{"true": true, "TRUE": true, "True": true, "yes": true, "On": true,
		"'true'": true, `"yes"`: true,
		"false": false, "FALSE": false, "no": false, "OFF": false, "'false'": false} {
		cfg := mustParse(t, fmt.Sprintf(minimalConfig, FastProfile)+"realtime: "+text+"\n")
		if cfg.Realtime != want {
			t.Errorf("realtime: %s is read as %v", text, cfg.Realtime)
		}
	}
	cfg := mustParse(t, strings.Replace(fmt.Sprintf(minimalConfig, FastProfile), "server:\n", "server:\n  port: \"3307\"\n", 1))
	if cfg.Server.Port != 3307 {
		t.Errorf("a port in quotes is read as %d", cfg.Server.Port)
	}
}
