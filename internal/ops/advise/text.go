package advise

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// formatDuration formats d without trailing zero units, for example "1h" instead of "1h0m0s".
func formatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// kebabCase converts a key such as connectionTimeout to connection-timeout, as Spring's YAML
// requires.
func kebabCase(key string) string {
	var b strings.Builder
	capital := false
	for _, c := range key {
		if unicode.IsUpper(c) && !capital { // initSQL becomes init-sql
			b.WriteByte('-')
		}
		capital = unicode.IsUpper(c)
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}

// formatSettings formats the key and value of each setting on a separate line.
func formatSettings(all []Setting, format string) string {
	var b strings.Builder
	for _, s := range all {
		fmt.Fprintf(&b, format+"\n", s.Key, s.Value)
	}
	return b.String()
}

// queryString joins the settings as URL query parameters.
func queryString(all []Setting) string {
	var parts []string
	for _, s := range all {
		parts = append(parts, s.Key+"="+s.Value)
	}
	return strings.Join(parts, "&")
}

// fillPlaceholders replaces placeholders such as {host} in text. words holds pairs of name and
// value.
func fillPlaceholders(text string, words ...string) string {
	for i := 0; i+1 < len(words); i += 2 {
		words[i] = "{" + words[i] + "}"
	}
	return strings.NewReplacer(words...).Replace(text)
}

// formatSeconds formats milliseconds as a decimal number of seconds.
func formatSeconds(ms int64) string { return strconv.FormatFloat(float64(ms)/1000, 'f', -1, 64) }
