package systemd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/baton-db/baton/test/lab"
)

// The suites of Debian that hosts can be of.
const (
	Bookworm = "bookworm" // 12, with MariaDB 10.11
	Trixie   = "trixie"   // 13, with MariaDB 11.8
)

// Suites are all of them, the one that most tests use first.
var Suites = []string{Bookworm, Trixie}

// packages are what a database server at somebody's site has before Baton comes.
var packages = []string{
	"systemd", "systemd-sysv", "dbus", "iproute2", "nftables", "procps", "ca-certificates", "iputils-ping",
	"mariadb-server", "mariadb-backup", "openssh-server", "openssh-client", "sudo",
}

// recipe is how an image is made: one that was made otherwise is made anew. Nothing is
// synced while it is, and nobody reads manuals in it. The packages' files stay, for a
// host has no way to a mirror and servers are reinstalled there.
func recipe(suite string) []string {
	return []string{
		"--variant=apt", "--include=" + strings.Join(packages, ","), "--skip=cleanup/apt",
		`--aptopt=APT::Install-Recommends "false"`, `--aptopt=Acquire::Languages "none"`, "--aptopt=Acquire::Retries 3",
		"--dpkgopt=force-unsafe-io", `--customize-hook=sed -i /unsafe-io/d "$1"/etc/dpkg/dpkg.cfg.d/99mmdebstrap`, // hosts do sync
		"--dpkgopt=path-exclude=/usr/share/man/*", "--dpkgopt=path-exclude=/usr/share/locale/*",
		"--dpkgopt=path-exclude=/usr/share/doc/*",
		suite,
	}
}

// Image returns the directory of a suite's root file system, below a directory in which
// images are kept. The first call makes it, others wait for that.
func Image(ctx context.Context, cache, suite string) (string, error) {
	if !slices.Contains(Suites, suite) {
		return "", fmt.Errorf("no image of %q: there are %s", suite, strings.Join(Suites, " and "))
	}
	fail := func(err error) (string, error) { return "", fmt.Errorf("make an image of Debian %s: %w", suite, err) }
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return fail(err)
	}
	unlock, err := lab.LockFile(filepath.Join(cache, suite+".lock"))
	if err != nil {
		return fail(err)
	}
	defer unlock()

	image, made := filepath.Join(cache, suite), filepath.Join(cache, suite+".recipe")
	args := recipe(suite)
	if have, err := os.ReadFile(made); err == nil && string(have) == strings.Join(args, "\n") {
		return image, nil
	}
	for _, old := range []string{made, image, image + ".new"} {
		if err := os.RemoveAll(old); err != nil {
			return fail(err)
		}
	}
	args = append(args, image+".new")
	if m := mirror(ctx); m != "" {
		args = append(args, m)
	}
	cmd := exec.CommandContext(ctx, "mmdebstrap", args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fail(fmt.Errorf("mmdebstrap: %w: %s", err, lastLines(out, 15)))
	}
	if err := os.Rename(image+".new", image); err != nil {
		return fail(err)
	}
	if err := os.WriteFile(made, []byte(strings.Join(recipe(suite), "\n")), 0o644); err != nil {
		return fail(err)
	}
	return image, nil
}

// mirror is where this machine gets its own packages from, if it is a Debian: all suites
// are on the same. Otherwise mmdebstrap knows one.
func mirror(ctx context.Context) string {
	release, err := os.ReadFile("/etc/os-release")
	if err != nil || !bytes.Contains(release, []byte("\nID=debian\n")) {
		return ""
	}
	_, after, _ := strings.Cut(string(release), "\nVERSION_CODENAME=")
	codename, _, _ := strings.Cut(after, "\n")
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(RELEASE) $(REPO_URI)",
		"Created-By: Packages").Output()
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(out)) {
		if suite, uri, _ := strings.Cut(strings.TrimSpace(line), " "); suite == codename {
			return uri
		}
	}
	return ""
}

func lastLines(out []byte, n int) string {
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
