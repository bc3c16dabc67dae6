package shellquote

import (
	"os/exec"
	"testing"
)

func TestJoin_KeepsEachWord(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "sh", "-c", Join("printf", "%s|", "a b", "it's", "$HOME", "", "#")).Output()
	if string(out) != "a b|it's|$HOME||#|" {
		t.Errorf("got %q, %v", out, err)
	}
}
