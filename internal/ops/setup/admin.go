package setup

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/config"
	"github.com/baton-db/baton/internal/db/sqlbase"
	"github.com/baton-db/baton/internal/platform/runcmd"
)

// admin speaks to this host's server as its administrator does: with the server's own
// client program, which finds the account in the places where people keep it.
type admin struct {
	program  string // mariadb or mysql
	socket   string
	defaults string   // an option file with the account; empty: the usual ones
	hidden   []string // what no error may tell
}

func newAdmin(flavor, socket string, o Options) (admin, error) {
	programs := []string{"mariadb", "mysql"}
	if flavor == config.MySQL {
		programs = []string{"mysql"}
	}
	if o.Client != "" {
		programs = []string{o.Client}
	}
	for _, p := range programs {
		if runcmd.Exists(p) {
			return admin{program: p, socket: socket, defaults: o.Defaults}, nil
		}
	}
	return admin{}, fmt.Errorf("there is no program %s on this host, with which the server is set up: install the server's client", programs[0])
}

// home is that of whoever runs this. systemd tells its services none.
func home() string {
	if dir := os.Getenv("HOME"); dir != "" {
		return dir
	}
	if u, err := user.Current(); err == nil {
		return u.HomeDir
	}
	return "/root"
}

// run carries statements out, one after the other, and stops at the first that fails.
func (a admin) run(ctx context.Context, statements ...string) (rows [][]string, err error) {
	args := []string{a.program}
	if a.defaults != "" {
		args = append(args, "--defaults-extra-file="+a.defaults)
	}
	args = append(args, "--batch", "--skip-column-names", "--socket="+a.socket)
	statements = append([]string{"SET SESSION sql_mode = ''"}, statements...) // sqlbase.Quote needs backslash escapes
	printed, err := runcmd.Command{
		Args: args, Input: []byte(strings.Join(statements, ";\n") + ";\n"), Limit: 5 * time.Minute, Hidden: a.hidden,
		Env: []string{"HOME=" + home()}, // where the account is kept
	}.Output(ctx)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(printed) {
		rows = append(rows, strings.Split(strings.TrimRight(line, "\n"), "\t"))
	}
	return rows, nil
}

// A server that has just been installed, upgraded or restored brings its own tables up to
// date in the background. Of MariaDB the ALTER TABLE there and a CREATE USER of ours may wait
// for each other for ever; lock_wait_timeout does not count for one of the two locks.
const (
	lockWait     = 2 * time.Second // for how long one of our statements may wait for a lock
	lockPatience = 5 * time.Minute // for how long it is tried again
)

// unlock waits until the statements are done, and ends those of them that wait for a lock,
// so that the other side gets on. It reports whether it ended any.
func (a admin) unlock(ctx context.Context, done <-chan error, statements []string) (interrupted bool, err error) {
	look := time.NewTicker(lockWait)
	defer look.Stop()
	for {
		select {
		case err := <-done:
			return interrupted, err
		case <-look.C:
		}

		rows, err := a.run(ctx, fmt.Sprintf(`SELECT id FROM information_schema.processlist
			WHERE state LIKE 'Waiting for table%%lock' AND time >= %d AND info IN (%s)`, int(lockWait.Seconds()),
			sqlbase.QuoteList(statements)))
		if err != nil {
			continue // what the statements themselves come to says more
		}
		for _, r := range rows {
			if _, err := a.run(ctx, "KILL "+r[0]); err == nil {
				interrupted = true
			}
		}
	}
}
