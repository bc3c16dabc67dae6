// Package advise answers which settings a client's driver and pool need, so that it comes
// through a switch of this cluster.
//
// It is pure: what is known of the cluster comes as Facts. How long something may take
// follows from them in one place (rules.go); a kind of client only says what its driver calls
// it, and in which unit. The rule that must not be broken: every key and unit is that of the
// driver's own documentation or source.
package advise

import (
	"fmt"
	"slices"
	"strings"
)

// Where says where a setting is written.
type Where string

// The places.
const (
	Pool   Where = "pool"   // the pool's own properties
	URL    Where = "url"    // a parameter of the JDBC URL or DSN
	Driver Where = "driver" // an argument or option in the code that connects
	JVM    Where = "jvm"    // a security property of the JVM
	Server Where = "server" // a variable of the database server
	System Where = "system" // a sysctl of the client's host
)

// Setting is one that a client needs.
type Setting struct {
	Where  Where  `json:"where"`
	Key    string `json:"key"`
	Value  string `json:"value"` // as the driver takes it
	Reason string `json:"reason"`
	// Call takes it, where that is not the call that connects: setsockopt, ini_set, query.
	Call string `json:"call,omitempty"`
}

// Avoid is what does harm.
type Avoid struct {
	What   string `json:"what"`
	Reason string `json:"reason"`
}

// Retry is how a program connects again, or repeats work that is safe to run twice.
// The pause doubles from First to Most, and each is shortened by chance, by up to a half, so
// that not all clients come back at the same moment.
type Retry struct {
	FirstMS int64 `json:"first_ms"`
	MostMS  int64 `json:"most_ms"`
	ForMS   int64 `json:"for_ms"`
}

// Answer is what people ask after their first switch.
type Answer struct {
	Question string `json:"question"`
	Answer   string `json:"answer"`
}

// Advice is what one kind of client needs.
type Advice struct {
	Kind     string    `json:"kind"`
	Title    string    `json:"title"`
	Connect  Way       `json:"connect"` // the way in that the snippet uses
	Settings []Setting `json:"settings"`
	Avoid    []Avoid   `json:"avoid"`
	Retry    Retry     `json:"retry"`
	// Snippet is the same, ready to be pasted, in Language.
	Snippet  string   `json:"snippet"`
	Language string   `json:"language"`
	Answers  []Answer `json:"answers"`
	// Assumed is what was not known of the cluster, and what stands in for it.
	Assumed []string `json:"assumed,omitempty"`
}

// In returns the settings that are written in one place.
func (a Advice) In(w Where) []Setting {
	return slices.DeleteFunc(slices.Clone(a.Settings), func(s Setting) bool { return s.Where != w })
}

// Value is that of a setting; empty if there is no such one.
func (a Advice) Value(key string) string {
	i := slices.IndexFunc(a.Settings, func(s Setting) bool { return s.Key == key })
	if i < 0 {
		return ""
	}
	return a.Settings[i].Value
}

// Kind is a kind of client.
type Kind struct {
	Name  string   `json:"kind"`
	Title string   `json:"title"`
	Also  []string `json:"also,omitempty"` // other names that it is known by

	settings func(rules) []Setting
	avoid    []Avoid
	language string
	snippet  func(Advice) string
}

// Kinds are all kinds of clients.
func Kinds() []Kind {
	return slices.Concat(java(), python(), php(), scripts(), golang())
}

// For says which settings a kind of client needs in a cluster.
func For(kind string, facts Facts) (Advice, error) {
	k, err := find(kind)
	if err != nil {
		return Advice{}, err
	}

	r := rulesOf(facts)
	a := Advice{Kind: k.Name, Title: k.Title, Connect: facts.way(), Avoid: k.avoid, Retry: r.retry,
		Language: k.language, Answers: answers(r), Assumed: facts.assumed()}
	for _, s := range append(k.settings(r), r.server()) {
		if s.Key != "" {
			a.Settings = append(a.Settings, s)
		}
	}
	a.Snippet = k.snippet(a)
	return a, nil
}

// find knows a kind by any of its names, however they are written.
func find(name string) (Kind, error) {
	plain := func(s string) string {
		return strings.NewReplacer("-", "", "_", "", "/", "", " ", "", ".", "", ":", "").Replace(strings.ToLower(s))
	}
	var names []string
	near, least := "", len(plain(name))/3+1
	for _, k := range Kinds() {
		for _, known := range append([]string{k.Name}, k.Also...) {
			if plain(known) == plain(name) {
				return k, nil
			}
			if d := distance(plain(name), plain(known)); d < least {
				near, least = k.Name, d
			}
		}
		names = append(names, k.Name)
	}

	mend := ""
	if near != "" {
		mend = fmt.Sprintf("did you mean %s? ", near)
	}
	return Kind{}, fmt.Errorf("%q is no kind of client that is known here; %sthere are %s", name, mend, strings.Join(names, ", "))
}

// distance is how many letters must be added, left out or changed to turn a into b.
func distance(a, b string) int {
	if len(a) > 64 {
		return len(a)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		before := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := before
			if a[i] != b[j] {
				change++
			}
			before = row[j+1]
			row[j+1] = min(row[j+1]+1, row[j]+1, change)
		}
	}
	return row[len(b)]
}

// Place is where settings are written, in words.
type Place struct {
	Where Where
	Title string
}

// Places are all of them, in the order in which people look for them.
func Places() []Place {
	return []Place{{Pool, "The pool"}, {URL, "Parameters of the URL or DSN"}, {Driver, "Options in the code that connects"},
		{JVM, "Security properties of the JVM"}, {System, "Kernel settings (sysctl) where the client runs"}, {Server, "The database servers"}}
}
