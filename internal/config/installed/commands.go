package installed

import "regexp"

// These patterns match the baton and systemd commands that Baton's messages suggest to the
// operator.
var (
	commandHintPattern = regexp.MustCompile("(^|[\\s`(])baton (actions|advise|certificate|check|clean|config|conns|doctor|explain|export|failover|history|hook clear|lost|" +
		"maintenance|node|notify|pause|planned|recover|rejoin|restart|resume|status|store|support-bundle|switchover|token|ui|verify)\\b")
	unitHintPattern = regexp.MustCompile("((?:systemctl [a-z]+(?: --now)?|journalctl -u) baton)($|[\\s`),;])")
)

// QualifyCommandsIn rewrites the baton and systemd commands in a message so that they apply to this
// cluster. The zero Cluster leaves the message unchanged.
func (c Cluster) QualifyCommandsIn(message string) string {
	if c.Name == "" {
		return message
	}
	message = commandHintPattern.ReplaceAllString(message, "${1}baton --cluster "+c.Name+" ${2}")
	if c.Unit() != DefaultUnit {
		message = unitHintPattern.ReplaceAllString(message, "${1}@"+c.Name+"${2}")
	}
	return message
}
