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

// renderCode fills in a code template like fillPlaceholders. It also replaces these placeholders:
//   - {host}, {port}: the address to connect to
//   - {for}, {first}, {most}: total retry time, initial delay and maximum delay, in milliseconds
//   - {for_s}, {first_s}, {most_s}: the same three values in seconds
//   - {caveats}: the settings' side effects, as comment lines that start with commentPrefix
func renderCode(a ClientAdvice, commentPrefix, template string, replacements ...string) string {
	var caveats strings.Builder
	for _, s := range a.Settings {
		if s.caveat != "" {
			fmt.Fprintf(&caveats, "%s%s\n", commentPrefix, strings.ReplaceAll(s.caveat, "{key}", s.Key))
		}
	}
	return fillPlaceholders(template, append(replacements, "caveats", caveats.String(), "host", a.Connect.Host, "port", strconv.Itoa(a.Connect.Port),
		"for", fmt.Sprint(a.Retry.TotalMS), "first", fmt.Sprint(a.Retry.InitialMS), "most", fmt.Sprint(a.Retry.MaxMS),
		"for_s", formatSeconds(a.Retry.TotalMS), "first_s", formatSeconds(a.Retry.InitialMS), "most_s", formatSeconds(a.Retry.MaxMS))...)
}

// queryString joins the settings as URL query parameters.
func queryString(all []Setting) string {
	var parts []string
	for _, s := range all {
		parts = append(parts, s.Key+"="+s.Value)
	}
	return strings.Join(parts, "&")
}

// fillPlaceholders replaces placeholders such as {host} in text. replacements holds pairs of name
// and value. If a name occurs twice, the first pair is used.
func fillPlaceholders(text string, replacements ...string) string {
	for i := 0; i+1 < len(replacements); i += 2 {
		replacements[i] = "{" + replacements[i] + "}"
	}
	return strings.NewReplacer(replacements...).Replace(text)
}

// formatSeconds formats milliseconds as a decimal number of seconds.
func formatSeconds(ms int64) string { return strconv.FormatFloat(float64(ms)/1000, 'f', -1, 64) }
