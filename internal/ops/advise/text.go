package advise

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// short writes a length of time without the zeros that time.Duration puts behind it.
func short(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// kebab writes connectionTimeout as Spring's YAML does: connection-timeout.
func kebab(key string) string {
	var b strings.Builder
	capital := false
	for _, c := range key {
		if unicode.IsUpper(c) && !capital { // initSQL is init-sql
			b.WriteByte('-')
		}
		capital = unicode.IsUpper(c)
		b.WriteRune(unicode.ToLower(c))
	}
	return b.String()
}

// each writes a line for every setting, with key and value put in.
func each(all []Setting, format string) string {
	var b strings.Builder
	for _, s := range all {
		fmt.Fprintf(&b, format+"\n", s.Key, s.Value)
	}
	return b.String()
}

// query joins parameters as URLs do.
func query(all []Setting) string {
	var parts []string
	for _, s := range all {
		parts = append(parts, s.Key+"="+s.Value)
	}
	return strings.Join(parts, "&")
}

// fill puts words into a text that has them in braces: {host}.
func fill(text string, words ...string) string {
	for i := 0; i+1 < len(words); i += 2 {
		words[i] = "{" + words[i] + "}"
	}
	return strings.NewReplacer(words...).Replace(text)
}

// seconds writes milliseconds as a number of seconds, with what is behind the point.
func seconds(ms int64) string { return strconv.FormatFloat(float64(ms)/1000, 'f', -1, 64) }
