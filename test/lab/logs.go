package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// SaveLogs copies the logs and configuration files of all hosts into dir and returns its path. If
// dir is empty, it creates a temporary directory.
func (l *Lab) SaveLogs(dir string) (string, error) {
	fail := func(err error) (string, error) { return "", fmt.Errorf("save the logs: %w", err) }
	if dir == "" {
		var err error
		if dir, err = os.MkdirTemp("", "baton-lab-"+l.Name+"-"); err != nil {
			return fail(err)
		}
	}

	for _, h := range l.hosts() {
		for _, of := range []string{"*.log", "*.yaml", "*.cnf", "*.conf"} {
			files, err := filepath.Glob(l.path(h.Name, of))
			if err != nil {
				return fail(err)
			}
			for _, f := range files {
				b, err := os.ReadFile(f)
				if err == nil {
					err = errors.Join(os.MkdirAll(filepath.Join(dir, h.Name), 0o750),
						os.WriteFile(filepath.Join(dir, h.Name, filepath.Base(f)), b, 0o640))
				}
				if err != nil {
					return fail(err)
				}
			}
		}
	}
	added, err := l.addedClusters()
	for _, a := range added {
		_, saveErr := a.SaveLogs(filepath.Join(dir, a.ClusterName()))
		err = errors.Join(err, saveErr)
	}
	return dir, err
}

// downAfterFailure saves the logs, removes the lab, and adds the location of the logs to err. An
// interrupted demo keeps no logs.
func (l *Lab) downAfterFailure(ctx context.Context, err error) error {
	dir, saveErr := l.SaveLogs("")
	downErr := l.Down(ctx)
	switch {
	case l.IsDemo && errors.Is(ctx.Err(), context.Canceled): // checked last, because Ctrl-C may end a child process first
		return cmp.Or(errors.Join(downErr, os.RemoveAll(dir)), errDemoInterrupted)
	case saveErr == nil:
		err = fmt.Errorf("%w (logs are in %s)", err, dir)
	}
	return errors.Join(err, saveErr, downErr)
}
