package config

import (
	"fmt"
	"strings"
)

// ManPage returns the key reference as Markdown, from which the man page baton.yaml(5) is
// generated.
func ManPage() string {
	var b strings.Builder
	b.WriteString(manPageHeader)
	for _, c := range keySections() {
		fmt.Fprintf(&b, "\n# %s\n", strings.ToUpper(c.title))
		for _, k := range c.keys {
			fmt.Fprintf(&b, "\n**%s** (%s)\n:   %s\n", k.Path, strings.ReplaceAll(k.typeDescription(), "`", ""), k.fullDescription())
		}
	}
	b.WriteString(manPageFooter)
	return b.String()
}

// fullDescription returns the complete documentation of a key: its meaning, example, default, range
// and flags.
func (k Key) fullDescription() string {
	all := []string{k.docWithExample()}
	if text := k.defaultDescription(); text != "" {
		all = append(all, "Default: "+text+".")
	}
	if text := k.rangeDescription(); text != "" {
		all = append(all, "Range: "+text+".")
	}
	if k.SameOnAllNodes {
		all = append(all, "Must be the same on all nodes.")
	}
	if k.Reloadable {
		all = append(all, "Reloaded on SIGHUP.")
	}
	return strings.Join(all, " ")
}

func (k Key) docWithExample() string {
	if k.Example == "" {
		return k.Doc
	}
	return k.Doc + " Example: `" + k.Example + "`."
}

func (k Key) typeDescription() string {
	switch {
	case k.Kind == Choice:
		return "`" + strings.Join(k.Choices, "`, `") + "`"
	case k.Unit != "":
		return string(k.Kind) + ", " + k.Unit
	}
	return string(k.Kind)
}

func (k Key) rangeDescription() string {
	if k.Min == "" {
		return ""
	}
	return k.Min + " to " + k.Max
}

func (k Key) defaultDescription() string {
	short := k.Default(ShortProfile)
	switch {
	case k.MissingRemedy != "":
		return "required"
	case k.DefaultRule != "":
		return k.DefaultRule
	case k.BalancedDefault == "":
		return ""
	case short == k.FastDefault && k.FastDefault == k.BalancedDefault && k.BalancedDefault == k.WANDefault:
		return "`" + k.BalancedDefault + "`"
	}
	return fmt.Sprintf("short `%s`, fast `%s`, balanced `%s`, wan `%s`", short, k.FastDefault, k.BalancedDefault, k.WANDefault)
}

const manPageHeader = `# NAME

baton.yaml - configuration of Baton's agent

# DESCRIPTION

**baton run** reads */etc/baton/baton.yaml*, or the file given with **--config**.
**baton init** generates a file for each node, and **baton config check** validates it.
Relative paths are resolved from the directory of the configuration file.

A key such as *nodes[].address* means the key *address* in each entry of the list *nodes*.
`

const manPageFooter = `
# FILES

*/etc/baton/baton.yaml*, */usr/share/doc/baton/examples*

# SEE ALSO

**baton**(1), **baton-init**(1), **baton-config-check**(1)
`
