package sqlbase

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
)

// bufferPoolPollInterval is the interval for polling the progress of a buffer pool dump or load.
const bufferPoolPollInterval = 100 * time.Millisecond

// BufferPoolDumpFile returns the path of the file to which the server dumps its list of buffer pool pages,
// and from which it loads that list.
func (s *Server) BufferPoolDumpFile(ctx context.Context) (string, error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return "", err
	}
	defer l.Close()
	return queryBufferPoolFile(ctx, l)
}

func queryBufferPoolFile(ctx context.Context, l *Connection) (string, error) {
	rows, err := l.Query(ctx, "SELECT @@global.datadir AS dir, COALESCE(@@global.innodb_data_home_dir, '') AS home, @@global.innodb_buffer_pool_filename AS name")
	if err != nil || len(rows) != 1 {
		return "", errors.Join(errors.New("query the path of the buffer pool dump file"), err)
	}
	r := rows[0]
	dir := r["dir"]
	if home := r["home"]; home != "" {
		if dir = home; !filepath.IsAbs(home) {
			dir = filepath.Join(r["dir"], home)
		}
	}
	if filepath.IsAbs(r["name"]) {
		return r["name"], nil
	}
	return filepath.Join(dir, r["name"]), nil
}

// DumpBufferPool makes the server dump the list of the most recently used buffer pool pages, limited to
// the given percentage. It waits until the dump is complete and returns the file path.
func (s *Server) DumpBufferPool(ctx context.Context, percent int) (file string, err error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return "", err
	}
	defer l.Close()
	if file, err = queryBufferPoolFile(ctx, l); err != nil {
		return "", err
	}
	before, err := os.Stat(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("stat the previous buffer pool dump: %w", err)
	}
	if err := s.SetTemporarily(ctx, Variables{"innodb_buffer_pool_dump_pct": uint64(percent)}); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, s.EndTemporaryChange(ctx, "innodb_buffer_pool_dump_pct")) }()
	if err := l.Exec(ctx, "SET GLOBAL innodb_buffer_pool_dump_now = ON"); err != nil {
		return "", fmt.Errorf("start the buffer pool dump: %w", err)
	}
	poll := time.NewTicker(bufferPoolPollInterval)
	defer poll.Stop()
	for {
		// The server writes a temporary file and renames it when the dump is complete.
		if now, err := os.Stat(file); err == nil &&
			(before == nil || !os.SameFile(before, now) || !before.ModTime().Equal(now.ModTime())) {
			return file, nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return "", fmt.Errorf("wait for the buffer pool dump: %w", ctx.Err())
		}
	}
}

// Tablespaces returns the names of the server's tablespaces by ID. The IDs differ between servers.
func (s *Server) Tablespaces(ctx context.Context) (map[uint32]string, error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return nil, err
	}
	defer l.Close()
	table := "innodb_sys_tablespaces"
	if s.dialect.Flavor == flavor.MySQL {
		table = "innodb_tablespaces"
	}
	rows, err := l.Query(ctx, l.TranslateForServerVersion("SELECT SPACE AS number, NAME AS name FROM information_schema."+table))
	if err != nil {
		return nil, fmt.Errorf("list the tablespaces: %w", err)
	}
	names := map[uint32]string{}
	for _, r := range rows {
		names[uint32(ParseNumber(r["number"]))] = r["name"]
	}
	return names, nil
}

// LoadBufferPool makes the server load the pages that its BufferPoolDumpFile lists, and waits until it has
// finished. If ctx ends first, it aborts the load.
func (s *Server) LoadBufferPool(ctx context.Context) (err error) {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	state := func() (string, error) {
		rows, err := l.Query(ctx, "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_load_status'")
		if err != nil || len(rows) != 1 {
			return "", errors.Join(errors.New("query the status of the buffer pool load"), err)
		}
		return rows[0]["Value"], nil
	}

	before, err := state()
	if err != nil {
		return err
	}
	if err := l.Exec(ctx, "SET GLOBAL innodb_buffer_pool_load_now = ON"); err != nil {
		return fmt.Errorf("load the buffer pool: %w", err)
	}
	poll := time.NewTicker(bufferPoolPollInterval)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("load the buffer pool: %w", context.Cause(ctx)),
				s.abortBufferPoolLoad(context.WithoutCancel(ctx)))
		}

		now, err := state()
		switch {
		case ctx.Err() != nil: // the next iteration's select handles the cancellation
		case err != nil:
			return err
		case now == before:
		case strings.Contains(now, "load completed"):
			return nil
		case strings.Contains(now, "abort"), strings.Contains(now, "annot"), strings.Contains(now, "rror"):
			return fmt.Errorf("load the buffer pool: the server reports %q", now)
		}
	}
}

// abortBufferPoolLoad aborts a buffer pool load. It uses a new connection, because the original one
// may be broken.
func (s *Server) abortBufferPoolLoad(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return err
	}
	defer l.Close()
	return l.Exec(ctx, "SET GLOBAL innodb_buffer_pool_load_abort = ON")
}
