package installed

import (
	"strings"
	"testing"
)

func TestIsAgentCommandLine(t *testing.T) {
	for command, want := range map[string]bool{
		"/usr/bin/baton run":                   true,
		"baton --config /etc/baton/x.yaml run": true,
		"/usr/bin/baton status --watch":        false,
		"/usr/bin/mariadbd":                    false,
		"/usr/bin/vi /usr/share/doc/baton/run": false,
		"":                                     false, // a kernel thread
		"/usr/local/bin/baton-0.2 run --config here.yml": true,
	} {
		if got := isAgentCommandLine([]byte(strings.ReplaceAll(command, " ", "\x00") + "\x00")); got != want {
			t.Errorf("%q: %t, want %t", command, got, want)
		}
	}
}
