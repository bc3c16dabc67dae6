package datadir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/baton-db/baton/internal/platform/container"
)

// BackupTool contains the paths of the MariaDB programs that copy the data of a running server.
type BackupTool struct {
	BackupProgram string // path of mariadb-backup
	UnpackProgram string // path of mbstream
	Server        string // path of mariadbd, the server binary; empty if it is not installed
	// StartCommand starts a program. If nil, exec.Cmd.Start is used.
	StartCommand func(*exec.Cmd) error
}

// FindBackupTool locates the programs in PATH or in /usr/local/mysql/bin, or in the image of the
// container c. In a container, the programs can access the server's files and the directories dirs.
func FindBackupTool(ctx context.Context, c container.Ref, start func(*exec.Cmd) error, dirs ...string) (BackupTool, error) {
	if c != "" {
		t := BackupTool{BackupProgram: "mariadb-backup", UnpackProgram: "mbstream", Server: "mariadbd", StartCommand: c.Starter(ctx, start, dirs...)}
		missing, err := c.FindMissingPrograms(ctx, start, t.BackupProgram, t.UnpackProgram, t.Server)
		if len(missing) > 0 {
			err = fmt.Errorf("the container %s lacks %s: use an image with the package mariadb-backup", c.Name(), strings.Join(missing, " and "))
		}
		return t, err
	}
	const remedy = "install the package mariadb-backup in the same version as the server, " +
		"because a newer one upgrades and restarts the server (docs/start/install.md#install-mariadb)"
	t := BackupTool{StartCommand: start}
	var err error
	for _, name := range []string{"mariadb-backup", "mariabackup"} {
		if t.BackupProgram, err = findBackupProgram(name); err == nil {
			break
		}
	}
	if err != nil {
		return t, errors.New("mariadb-backup was not found in PATH: " + remedy)
	}
	if t.UnpackProgram, err = findBackupProgram("mbstream"); err != nil {
		return t, errors.New("mbstream was not found in PATH: " + remedy)
	}
	for _, name := range []string{"mariadbd", "../sbin/mariadbd", "../libexec/mariadbd"} {
		if server := filepath.Join(filepath.Dir(t.BackupProgram), name); t.Server == "" && isExecutable(server) {
			t.Server = server
		}
	}
	return t, nil
}

// findBackupProgram looks for a program in PATH and then in /usr/local/mysql/bin. A tarball
// installation uses that directory, which is not in the PATH of a systemd service.
func findBackupProgram(name string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	return exec.LookPath(filepath.Join("/usr/local/mysql/bin", name))
}

func isExecutable(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o111 != 0
}

// BackupLogin contains the socket and credentials with which mariadb-backup connects to the local
// server.
type BackupLogin struct{ Socket, User, Password string }

// SendBackup writes a copy of the running server's data to w, in mbstream format. Send creates and
// removes the directory tempDir.
func (t BackupTool) SendBackup(ctx context.Context, login BackupLogin, tempDir string, w io.Writer) error {
	if err := os.RemoveAll(tempDir); err != nil {
		return fmt.Errorf("clear the temporary backup directory: %w", err)
	}
	if err := os.MkdirAll(tempDir, 0o700); err != nil {
		return fmt.Errorf("create the temporary backup directory: %w", err)
	}
	defer os.RemoveAll(tempDir)
	options := filepath.Join(tempDir, "login.cnf") // an option file keeps the password off the command line
	text := fmt.Sprintf("[mariadb-backup]\nsocket=%q\nuser=%q\npassword=%q\n", login.Socket, login.User, login.Password)
	if err := os.WriteFile(options, []byte(text), 0o600); err != nil {
		return fmt.Errorf("write the credentials file for mariadb-backup: %w", err)
	}
	target := filepath.Join(tempDir, "target")
	cmd := exec.CommandContext(ctx, t.BackupProgram, "--defaults-file="+options, "--backup", "--stream=xbstream",
		"--target-dir="+target, "--tmpdir="+tempDir)
	cmd.Stdout = w
	return t.run(cmd, "copy the data with mariadb-backup")
}

// ReceiveBackup unpacks the stream from SendBackup into dir.
func (t BackupTool) ReceiveBackup(ctx context.Context, r io.Reader, dir string) error {
	cmd := exec.CommandContext(ctx, t.UnpackProgram, "-x", "-C", dir)
	// mbstream cannot tell a read error from the normal end of its input, so record how the stream
	// ended.
	in := &streamEndRecorder{reader: r}
	cmd.Stdin = in
	var output outputTail
	err := t.runWithOutput(&output, cmd, "unpack the copy with mbstream")
	if in.err != nil {
		return in.err
	}
	if bytes.Contains(output.data, []byte("invalid filename")) { // mbstream stops at an invalid file name but exits with status 0
		return fmt.Errorf("unpack the copy: %s: move that hidden directory out of the donor's data directory", output.errorLines())
	}
	if err == nil && !in.sawEOF {
		_, err = io.Copy(io.Discard, in) // mbstream has finished, but the sender can still report an error
		err = errors.Join(in.err, err)
	}
	return err
}

// streamEndRecorder is a reader that records how its stream ended.
type streamEndRecorder struct {
	reader io.Reader
	err    error
	sawEOF bool
}

func (w *streamEndRecorder) Read(b []byte) (int, error) {
	n, err := w.reader.Read(b)
	switch {
	case errors.Is(err, io.EOF):
		w.sawEOF = true
	case err != nil:
		w.err = err
	}
	return n, err
}

// PrepareBackup makes the unpacked copy consistent, so that a server can start from it, and returns
// the copy's GTID position.
func (t BackupTool) PrepareBackup(ctx context.Context, dir string) (gtid string, err error) {
	// The copy's own option file contains its table encryption settings.
	cmd := exec.CommandContext(ctx, t.BackupProgram, "--defaults-file="+filepath.Join(dir, "backup-my.cnf"),
		"--prepare", "--target-dir="+dir)
	cmd.Dir = dir // RecloneProgressBytes finds the process by its working directory
	if err := t.run(cmd, "prepare the copy with mariadb-backup"); err != nil {
		return "", err
	}
	if err := t.rollBackPreparedTransactions(ctx, dir); err != nil {
		return "", err
	}
	if err := t.disableScheduledEvents(ctx, dir); err != nil {
		return "", err
	}
	return readBackupGTID(dir)
}

// rollBackPreparedTransactions rolls back the transactions in the copy that are prepared but not
// committed. A copy from a replica with parallel replication always has such transactions. They are
// not part of the backup's GTID position, so replication delivers them again. Without the rollback
// the server would not start, because the copy lacks the binary log that decides their outcome
// (MDEV-36025).
func (t BackupTool) rollBackPreparedTransactions(ctx context.Context, dir string) error {
	if t.Server == "" {
		return nil // mariadbd is not installed; most copies need no rollback
	}
	cmd := t.newBootstrapCommand(ctx, dir, "--tc-heuristic-recover=ROLLBACK")
	err := t.run(cmd, "roll back the copy's prepared transactions with mariadbd")
	if err != nil && strings.Contains(err.Error(), heuristicRecoveryExitMessage) {
		return nil
	}
	return err
}

// newBootstrapCommand returns a server that runs the statements of its input on the copy, and exits.
func (t BackupTool) newBootstrapCommand(ctx context.Context, dir, option string) *exec.Cmd {
	return exec.CommandContext(ctx, t.Server, "--defaults-file="+filepath.Join(dir, "backup-my.cnf"), "--bootstrap",
		"--datadir="+dir, option, "--skip-log-bin", "--user=root")
}

// emptyAriaTableBytes is the size of the data file of an Aria table that never had a row.
const emptyAriaTableBytes = 8192

// disableScheduledEvents gives the events in the copy of a primary the status that they have on a
// replica. After the server's start it would be too late: read_only does not stop an administrator's event.
func (t BackupTool) disableScheduledEvents(ctx context.Context, dir string) error {
	table, err := os.Stat(filepath.Join(dir, "mysql", "event.MAD"))
	if t.Server == "" || err == nil && table.Size() <= emptyAriaTableBytes {
		return nil
	}
	cmd := t.newBootstrapCommand(ctx, dir, "--sql-mode=")
	cmd.Stdin = strings.NewReader("UPDATE mysql.event SET status = 'SLAVESIDE_DISABLED', created = created, modified = modified WHERE status = 'ENABLED';\n")
	return t.run(cmd, "disable the copy's scheduled events with mariadbd")
}

// heuristicRecoveryExitMessage is the message with which MariaDB 11 and newer exit after the
// rollback, because they refuse to keep running with --tc-heuristic-recover. If the rollback
// failed, the server later fails to start from the copy and reports the reason.
const heuristicRecoveryExitMessage = "Can't init tc log"

// readBackupGTID returns the GTID position that mariadb-backup recorded. The file contains the log
// name, offset and GTID, separated by tabs. MariaDB 11.1 renamed the file.
func readBackupGTID(dir string) (string, error) {
	var b []byte
	err := fs.ErrNotExist
	for _, name := range []string{"mariadb_backup_binlog_info", "xtrabackup_binlog_info"} {
		if errors.Is(err, fs.ErrNotExist) {
			b, err = os.ReadFile(filepath.Join(dir, name))
		}
	}
	if err != nil {
		return "", fmt.Errorf("read the GTID position of the copy: %w", err)
	}
	fields := strings.Split(strings.TrimSpace(string(b)), "\t")
	if len(fields) < 3 || fields[2] == "" {
		return "", fmt.Errorf("read the GTID position of the copy: no GTID found in %q", b)
	}
	return strings.Join(strings.Fields(fields[2]), ""), nil
}

// run runs a program. If it fails, the error includes the end of the program's output.
func (t BackupTool) run(cmd *exec.Cmd, action string) error {
	return t.runWithOutput(&outputTail{}, cmd, action)
}

// runWithOutput is like run, but also stores the end of the program's output in output.
func (t BackupTool) runWithOutput(output *outputTail, cmd *exec.Cmd, action string) error {
	cmd.Stderr = output
	if cmd.Stdout == nil {
		cmd.Stdout = output
	}
	start := t.StartCommand
	if start == nil {
		start = (*exec.Cmd).Start
	}
	err := start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", action, err, output.errorLines())
	}
	return nil
}

// outputTail keeps the last bytes that are written to it.
type outputTail struct{ data []byte }

const outputTailBytes = 2000

func (t *outputTail) Write(b []byte) (int, error) {
	t.data = append(t.data, b...)
	if len(t.data) > 2*outputTailBytes {
		t.data = append(t.data[:0], t.data[len(t.data)-outputTailBytes:]...)
	}
	return len(b), nil
}

// errorLines returns the last three lines that mention an error, or the last line if there are
// none.
func (t *outputTail) errorLines() string {
	lines := bytes.Split(bytes.TrimSpace(t.data), []byte("\n"))
	var errorLines []string
	for _, l := range lines {
		if bytes.Contains(bytes.ToLower(l), []byte("error")) {
			errorLines = append(errorLines, string(bytes.TrimSpace(l)))
		}
	}
	if len(errorLines) == 0 {
		errorLines = []string{string(lines[len(lines)-1])}
	}
	return strings.Join(errorLines[max(0, len(errorLines)-3):], "; ")
}
