//go:build integration

package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each case unpacks a small package in an empty checkout. Only the last one needs the mirror.
func TestUnpack_ExplainsOrRepairsBadConditions(t *testing.T) {
	if err := exec.Command("unshare", "--mount", "--net", "apt-get", "--version").Run(); err != nil {
		t.Skipf("NOT TESTED: needs apt and namespaces: %v", err)
	}
	functions, err := os.ReadFile("../scripts/unpack.sh")
	if err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct{ namespace, prepare, want string }{
		"no network": {"--net", "", "check the network"},
		"full disk":  {"--mount", "mount -t tmpfs -o size=9m none .cache", "only 9 MiB are free"},
		"read-only":  {"--mount", "mount -t tmpfs -o ro none .cache", "cannot write to"},
		"space":      {"--mount", "mkdir 'a b'; cd 'a b'", "move the checkout"},
		"killed run": {"--mount", "mkdir -p .cache/nft/bin .cache/unpack.tmp; touch .cache/nft/bin/nft .cache/unpack.tmp/lists", "nftables v"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), "unshare", tt.namespace, "bash", "-euo", "pipefail", "-c", string(functions)+"mkdir .cache\n"+tt.prepare+`
				if unpack_programs nft nftables nft >/dev/null; then .cache/nft/bin/nft --version; else echo "$unpack_error"; fi
				finish_unpacking`)
			cmd.Dir = t.TempDir()
			out, err := cmd.CombinedOutput()
			if err != nil || strings.Count(string(out), "\n") != 1 || !strings.Contains(string(out), tt.want) {
				t.Errorf("got %q (%v), want one line with %q", out, err, tt.want)
			}
			if _, err := os.Stat(filepath.Join(cmd.Dir, ".cache/unpack.tmp")); err == nil {
				t.Error("the temporary files were not removed")
			}
		})
	}
}
