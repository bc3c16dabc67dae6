package e2e_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/platform/clock"
	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/disk"
	"github.com/baton-db/baton/test/lab/process"
)

// TestLoad_Reclone logs the duration of a reclone and the agents' peak memory for each size of
// data, and checks that the announced size omits the donor's logs.
func TestLoad_Reclone(t *testing.T) {
	sizes := []int{30} // MB
	if fullSize() {
		sizes = []int{200, 2000}
	} else {
		t.Parallel()
	}
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			needCopies(t, flavor)
			l := up(t, lab.Options{Flavor: flavor, Defaults: true, Settings: []string{"innodb_buffer_pool_size=256M",
				"loose_innodb_log_file_size=128M", "loose_innodb_redo_log_capacity=128M"}})
			waitSteady(t, l)
			primary := primaryOf(t, l)
			donor, node := replicas(l, primary)[0], replicas(l, primary)[1]
			filled := 0
			for _, mb := range sizes {
				fillDocuments(t, l, filled, mb)
				filled = mb
				announced := planReclone(t, l, node, donor).DonorBytes
				donorPeak, nodePeak := watchPeakMemory(t, l, donor), watchPeakMemory(t, l, node)
				began := time.Now()
				baton(t, l, primary, "rejoin", node, "--reclone", "--from", donor, "--drop-old", "--yes")
				t.Logf("%s, %d MB: reclone in %.1f s; announced %d MiB; peak memory of the agents: donor %d MiB, recipient %d MiB",
					flavor, mb, time.Since(began).Seconds(), announced>>20, donorPeak()>>20, nodePeak()>>20)
				requireDocuments(t, l, node, mb)
				requireTablespaceSize(t, filepath.Join(l.Dir, node, "data"), announced)
			}
		})
	}
}

// TestReclone_MountPointAndSymlink reclones a node whose data directory is a link to a mount
// point, and from there a node whose data directory is a link to an ordinary directory.
func TestReclone_MountPointAndSymlink(t *testing.T) {
	t.Parallel()
	if err := disk.Check(); err != nil {
		t.Skipf("NOT TESTED: %v", err)
	}
	for _, flavor := range []string{config.MariaDB, config.MySQL} {
		t.Run(flavor, func(t *testing.T) {
			needCopies(t, flavor)
			l := up(t, lab.Options{Flavor: flavor, Defaults: true, Disks: true})
			waitSteady(t, l)
			primary := primaryOf(t, l)
			linked, mounted := replicas(l, primary)[0], replicas(l, primary)[1]
			linkedDir, mountPoint := filepath.Join(l.Dir, "disks", linked, "data"), filepath.Join(l.Dir, "disks", mounted)
			linkDataDir(t, l, linked, linkedDir)
			linkDataDir(t, l, mounted, mountPoint)
			const mb = 10
			fillDocuments(t, l, 0, mb)

			look := planReclone(t, l, mounted, linked)
			if look.DonorBytes < mb<<20 || look.FreeBytes > 1<<30 || look.OldPrefix != mountPoint+"/baton_reclone/.before-reclone-" {
				t.Errorf("want the donor's size, and the free space of the node's disk: %+v", look)
			}
			// The copy lasts long enough for a rate to be shown.
			limit := fmt.Sprintf("rejoin:\n    rate: %dMiB/s\n", look.DonorBytes>>20/7)
			noError(t, l.Agents.Reconfigure(func(text string) string { return text + limit }))
			stdout, screen := batonOnTerminal(t, l, primary, "rejoin", mounted, "--reclone", "--from", linked, "--yes")
			bar := regexp.MustCompile(`copying \w+ to \w+ \[#+-+\] \d+% of [\d.]+ MiB, [\d.]+ .iB/s, \w+ left`).FindString(screen)
			if bar == "" || !strings.HasSuffix(screen, "\r\x1b[K") || strings.ContainsAny(stdout, "\r\x1b") {
				t.Errorf("want a bar on the terminal only, erased at the end; terminal %q, stdout %q", screen, stdout)
			}
			t.Log(bar)
			requireDocuments(t, l, mounted, mb)
			requireOldData(t, stdout, look.OldPrefix)
			noError(t, l.Agents.Reconfigure(func(text string) string { return strings.TrimSuffix(text, limit) }))
			if flavor == config.MariaDB { // it takes the directory of the old data for a schema
				noError(t, process.Run(inTime(t), "mariadb-dump", "--no-defaults", "--all-databases", "--no-data",
					"--socket="+filepath.Join(l.Dir, mounted, "mysqld.sock")))
			}

			// The old data inside the donor's directory is neither counted nor copied.
			announced := planReclone(t, l, linked, mounted).DonorBytes
			stdout = baton(t, l, primary, "rejoin", linked, "--reclone", "--from", mounted, "--yes")
			requireDocuments(t, l, linked, mb)
			requireOldData(t, stdout, linkedDir+".before-reclone-")
			requireTablespaceSize(t, linkedDir, announced)
			for path, want := range map[string]bool{mountPoint + "/lost+found": true, linkedDir + "/lost+found": false,
				linkedDir + "/baton_reclone": false, mountPoint + "/baton_reclone/.reclone": false} {
				if _, err := os.Stat(path); (err == nil) != want {
					t.Errorf("%s: %v; want it to exist: %t", path, err, want)
				}
			}
		})
	}
}

// linkDataDir moves a replica's data to target and restarts it with a symbolic link as its data directory.
func linkDataDir(t *testing.T, l *lab.Lab, node, target string) {
	t.Helper()
	dir, link := filepath.Join(l.Dir, "disks", node, "data"), filepath.Join(l.Dir, node, "link")
	noError(t, l.Agents.Stop(inTime(t), node))
	noError(t, l.Servers.Stop(inTime(t), node))
	if target != dir {
		entries, err := os.ReadDir(dir)
		noError(t, err)
		for _, e := range entries {
			noError(t, os.Rename(filepath.Join(dir, e.Name()), filepath.Join(target, e.Name())))
		}
		noError(t, os.Remove(dir))
	}
	noError(t, os.Symlink(target, link))
	editFile(t, optionFileOf(l, node), dir, link)
	editFile(t, l.ConfigFile(node), dir, link)
	noError(t, l.Servers.Start(inTime(t), node))
	noError(t, l.Agents.Start(inTime(t), node))
	waitSteady(t, l)
}

// fillDocuments grows app.documents from one size to another, in MB, and waits for the replicas.
func fillDocuments(t *testing.T, l *lab.Lab, from, to int) {
	t.Helper()
	primary := primaryOf(t, l)
	execOn(t, l, primary, "CREATE TABLE IF NOT EXISTS app.documents (id INT PRIMARY KEY, body MEDIUMBLOB NOT NULL)")
	for mb := from; mb < to; mb += 10 {
		var rows []string
		for id := mb; id < mb+10; id++ {
			rows = append(rows, fmt.Sprintf("(%d, REPEAT('x', 1000000))", id))
		}
		execOn(t, l, primary, "INSERT INTO app.documents VALUES "+strings.Join(rows, ", "))
	}
	for _, node := range replicas(l, primary) {
		requireDocuments(t, l, node, to)
	}
}

func requireDocuments(t *testing.T, l *lab.Lab, node string, mb int) {
	t.Helper()
	awaitValue(t, l, node, "SELECT COUNT(*) FROM app.documents", fmt.Sprint(mb))
	waitSteady(t, l)
}

func planReclone(t *testing.T, l *lab.Lab, node, donor string) api.RejoinInspection {
	t.Helper()
	var plan api.RejoinPlan
	out := baton(t, l, donor, "rejoin", node, "--reclone", "--from", donor, "--dry-run", "-o", "json")
	noError(t, json.Unmarshal([]byte(out), &plan))
	return *plan.Inspection
}

// requireTablespaceSize checks that the announced size is that of the copy's tablespaces, within a fifth.
func requireTablespaceSize(t *testing.T, dir string, announced int64) {
	t.Helper()
	var size int64
	for _, pattern := range []string{"ibdata*", "undo*", "*.ibd", "[a-z]*/*"} {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		noError(t, err)
		for _, file := range files {
			info, err := os.Stat(file)
			noError(t, err)
			size += info.Size()
		}
	}
	if announced < size*4/5 || announced > size*6/5 {
		t.Errorf("announced %d MiB, the copy has %d MiB", announced>>20, size>>20)
	}
}

// requireOldData checks that the directory which a reclone reported has the old data.
func requireOldData(t *testing.T, stdout, prefix string) {
	t.Helper()
	_, dir, _ := strings.Cut(strings.TrimSpace(stdout), "the old data is kept in ")
	if _, err := os.Stat(filepath.Join(dir, "app", "documents.ibd")); err != nil || !strings.HasPrefix(dir, prefix) {
		t.Errorf("want the old data in %s…: %v\n%s", prefix, err, stdout)
	}
}

// watchPeakMemory samples the resident memory of a node's agent until peak is called.
func watchPeakMemory(t *testing.T, l *lab.Lab, node string) (peak func() uint64) {
	t.Helper()
	agent, found := process.Recorded(l.Dir, node+"-agent")
	if !found {
		t.Fatalf("%s has no agent", node)
	}
	var most uint64
	stop := clock.StartPeriodic(t.Context(), 200*time.Millisecond, func() {
		if cost, err := agent.Cost(); err == nil {
			most = max(most, cost.Resident)
		}
	})
	return func() uint64 { stop(); return most }
}

// batonOnTerminal runs a command with standard error on a pseudo-terminal, and returns what it
// wrote to standard output and to the terminal.
func batonOnTerminal(t *testing.T, l *lab.Lab, node string, args ...string) (stdout, screen string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	noError(t, err)
	defer master.Close()
	noError(t, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	noError(t, unix.IoctlSetWinsize(int(master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}))
	number, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	noError(t, err)
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	noError(t, err)

	var out bytes.Buffer
	cmd := exec.CommandContext(inTime(t), rig.binary, append(args, "--socket", l.ControlSocket(node))...)
	cmd.Stdout, cmd.Stderr, cmd.Env = &out, terminal, append(os.Environ(), "TERM=xterm")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true, Ctty: 2}
	err = cmd.Start()
	noError(t, terminal.Close())
	noError(t, err)
	shown, _ := io.ReadAll(master) // ends with EIO when the command has exited
	if err := cmd.Wait(); err != nil {
		t.Fatalf("baton %v: %v: %q", args, err, shown)
	}
	return out.String(), string(shown)
}
