package packaging_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestPackages_HaveExpectedContentsAndVersions builds the packages for this machine's architecture
// and checks their contents.
func TestPackages_HaveExpectedContentsAndVersions(t *testing.T) {
	testsuite.RequireIntegration(t, "a third-party program")
	for _, needed := range []string{"dpkg-deb", "rpm", "git"} {
		if _, err := exec.LookPath(needed); err != nil {
			t.Skipf("SKIPPED: %s is not installed", needed)
		}
	}
	out := commandOutput(t, "make", "-C", "..", "packages", "ARCHES="+runtime.GOARCH)
	built := regexp.MustCompile(`created package: (\S+)`).FindAllStringSubmatch(out, -1)
	if len(built) != 4 {
		t.Fatalf("these packages were built, want two debs and two rpms: %v", built)
	}
	deb, labDeb := filepath.Join("..", built[0][1]), filepath.Join("..", built[1][1])
	rpm, labRPM := filepath.Join("..", built[2][1]), filepath.Join("..", built[3][1])

	inDeb, inRPM := checkPackageContents(t, deb, rpm,
		`-rwxr-xr-x .* /usr/bin/baton`, `-rw-r--r-- .* /usr/lib/systemd/system/baton.service`,
		`-rw-r--r-- .* /usr/lib/systemd/system/baton@.service`,
		`-rw-r--r-- .* /usr/lib/firewalld/services/baton.xml`,
		`-rw-r--r-- .* /usr/lib/systemd/system/mariadb.service.d/baton.conf`, `drwxr-xr-x .* /etc/baton/?`,
		`/usr/share/man/man1/baton.1.gz`, `/usr/share/man/man1/baton-switchover.1.gz`, `/usr/share/man/man5/baton.yaml.5.gz`,
		`/usr/share/bash-completion/completions/baton`, `/usr/share/zsh/.*/_baton`,
		`/usr/share/fish/vendor_completions.d/baton.fish`,
		`/usr/share/doc/baton/README.md`, `/usr/share/doc/baton/start/install.md`, `/usr/share/doc/baton/examples/fast-lan.yaml`,
		`/usr/share/baton/replay-binlogs.sh`, `/usr/share/baton/decrypt-binlogs.sh`, `/usr/share/baton/archive-binlogs.sh`,
		`/usr/share/doc/baton/copyright`, `/usr/share/doc/baton/third-party-licenses.gz`,
	)
	if more := regexp.MustCompile(`(?m)/etc/baton/.+$`).FindString(inDeb + inRPM); more != "" {
		t.Errorf("a package contains %s, which would cause a prompt on upgrade", more)
	}

	// Files that only the lab needs are in its own package, and no file is in both packages.
	inLabDeb, inLabRPM := checkPackageContents(t, labDeb, labRPM, `-rwxr-xr-x .* /usr/bin/baton-lab`,
		`/usr/share/man/man1/baton-lab.1.gz`, `/usr/share/man/man1/baton-lab-up.1.gz`, `/usr/share/doc/baton-lab/copyright`)
	for _, both := range [][2]string{{inDeb, inLabDeb}, {inRPM, inLabRPM}} {
		for _, file := range regexp.MustCompile(`(?m) /\S+[^/\s]$`).FindAllString(both[1], -1) {
			if regexp.MustCompile(`(?m)^-.*` + regexp.QuoteMeta(file) + `$`).MatchString(both[0]) {
				t.Errorf("both packages contain%s", file)
			}
		}
	}

	// All packages have the program's version. The lab requires at least that version of baton, so
	// baton can be upgraded alone.
	root := t.TempDir()
	commandOutput(t, "dpkg-deb", "-x", deb, root)
	version := strings.TrimSpace(commandOutput(t, "dpkg-deb", "-f", deb, "Version"))
	commit := strings.TrimSpace(commandOutput(t, "git", "rev-parse", "--short=12", "HEAD"))
	if reported := commandOutput(t, filepath.Join(root, "usr/bin/baton"), "version"); !strings.HasPrefix(reported,
		"baton "+version+" ("+commit) {
		t.Errorf("the program reports %q, but the package is %s at commit %s", reported, version, commit)
	}
	if got := commandOutput(t, "rpm", "-qp", "--qf", "%{VERSION}", rpm); got != version {
		t.Errorf("the rpm is version %s, the deb %s", got, version)
	}
	if needs := commandOutput(t, "dpkg-deb", "-f", labDeb, "Depends"); !strings.Contains(needs, "baton (>= "+version+")") {
		t.Errorf("the lab's deb of version %s needs %s", version, needs)
	}
	if needs := commandOutput(t, "rpm", "-qp", "--requires", labRPM); !strings.Contains(needs, "baton >= "+version+"\n") {
		t.Errorf("the lab's rpm of version %s needs %s", version, needs)
	}
}

// checkPackageContents lists the files of a deb and an rpm, and checks that both lists match the
// wanted patterns.
func checkPackageContents(t *testing.T, deb, rpm string, wanted ...string) (inDeb, inRPM string) {
	t.Helper()
	inDeb, inRPM = commandOutput(t, "dpkg-deb", "-c", deb), commandOutput(t, "rpm", "-qlpv", rpm)
	inDeb = strings.ReplaceAll(inDeb, " ./", " /")
	for _, want := range wanted {
		line := regexp.MustCompile(`(?m)` + want + `$`)
		if !line.MatchString(inDeb) {
			t.Errorf("%s has no %s", deb, want)
		}
		if !line.MatchString(inRPM) {
			t.Errorf("%s has no %s", rpm, want)
		}
	}
	return inDeb, inRPM
}

// TestVersionScript_IncreasesWithEachCommit checks that each commit gets a higher version, also
// within the same second and across releases.
func TestVersionScript_IncreasesWithEachCommit(t *testing.T) {
	testsuite.RequireIntegration(t, "a third-party program")
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("SKIPPED: dpkg is not installed, so versions cannot be compared")
	}
	checkout := t.TempDir()
	commandOutput(t, "sh", "-ec", `mkdir "$0/scripts"; cp ../scripts/version.sh "$0/scripts"; cd "$0"; git init -q; git add .`,
		checkout)
	before := "0"
	for _, step := range []string{
		"commit", "commit", "tag v0.1.0-rc1", "commit", "tag v0.1.0", "commit", "commit", "tag v0.1.1", "tag v0.2.0",
	} {
		commandOutput(t, "sh", "-ec", `cd "$0"; export GIT_COMMITTER_DATE='2026-12-18T10:00:00Z' GIT_AUTHOR_DATE='2026-12-18T10:00:00Z'
			set -- $1
			commit() { git -c user.name=x -c user.email=x@example.org commit -q --allow-empty -m next; }
			case $1 in commit) commit ;; *) commit; git tag "$2" ;; esac`, checkout, step)
		version := strings.TrimSpace(commandOutput(t, "env", "-u", "VERSION", filepath.Join(checkout, "scripts/version.sh")))
		if err := exec.Command("dpkg", "--compare-versions", version, "gt", before).Run(); err != nil {
			t.Errorf("after %s the version is %s, which is not newer than %s", step, version, before)
		}
		before = version
	}

	if before != "0.2.0" {
		t.Errorf("the release v0.2.0 has the version %s", before)
	}
}

func commandOutput(t *testing.T, command string, args ...string) string {
	t.Helper()
	cmd := exec.Command(command, args...)
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v: %s%s", command, strings.Join(args, " "), err, out, problems.String())
	}
	return string(out)
}
