package installed

import "regexp"

// These patterns match the baton and systemd commands that Baton's messages suggest to the
// operator.
var (
	commandHintPattern = regexp.MustCompile("(^|[\\s`(])baton (actions|advise|certificate|check|clean|config|conns|doctor|explain|export|failover|history|lost|" +
		"maintenance|node|notify|pause|planned|recover|rejoin|restart|resume|status|store|switchover|token|ui)\\b")
	unitHintPattern = regexp.MustCompile("((?:systemctl [a-z]+(?: --now)?|journalctl -u) baton)($|[\\s`),;])")
)

// AddToCommands rewrites the baton and systemd commands in a message so that they apply to this
// cluster. The zero Cluster leaves the message unchanged.
func (c Cluster) AddToCommands(text string) string {
	if c.Name == "" {
		return text
	}
	text = commandHintPattern.ReplaceAllString(text, "${1}baton --cluster "+c.Name+" ${2}")
	if c.Unit() != DefaultUnit {
		text = unitHintPattern.ReplaceAllString(text, "${1}@"+c.Name+"${2}")
	}
	return text
}
