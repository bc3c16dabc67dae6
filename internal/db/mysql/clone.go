package mysql

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/db/sqlbase"
)

var _ db.Cloner = (*Server)(nil)

// CheckClonePlugin implements db.Cloner.
func (s *Server) CheckClonePlugin(ctx context.Context) error {
	return s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error { return requireClonePlugin(ctx, l) })
}

// requireClonePlugin returns an error if the clone plugin is not active. The driver does not
// install the plugin, because that needs a writable server, and only the primary is writable.
func requireClonePlugin(ctx context.Context, l *sqlbase.Connection) error {
	if flavor.IsMySQL57(l.Version) {
		return fmt.Errorf("%w: %s", db.ErrNoClonePlugin, flavor.NoCloneOnMySQL57)
	}
	got, err := l.Query(ctx, "SELECT plugin_status AS is_it FROM information_schema.plugins WHERE plugin_name = 'clone'")
	switch {
	case err != nil:
		return fmt.Errorf("check for the clone plugin: %w", sqlbase.ClassifyError(err))
	case len(got) == 0 || got[0]["is_it"] != "ACTIVE":
		return fmt.Errorf("%w: add plugin_load_add = mysql_clone.so to its option file and restart it, or run INSTALL PLUGIN clone SONAME 'mysql_clone.so' on a writable server", db.ErrNoClonePlugin)
	}
	return nil
}

// CloneFrom implements db.Cloner. It uses a separate connection, because the statement runs until
// the copy is complete. If ctx ends, it kills the statement.
func (s *Server) CloneFrom(ctx context.Context, source db.Source, dir string, rate int64) error {
	l, err := s.DialWithAgentAccount(ctx)
	if err != nil {
		return fmt.Errorf("connect to the server: %w", sqlbase.ClassifyError(err))
	}
	defer l.Close()
	if err := requireClonePlugin(ctx, l); err != nil {
		return err
	}
	from := net.JoinHostPort(source.Host, fmt.Sprint(source.Port))
	if err := l.Exec(ctx, "SET GLOBAL clone_valid_donor_list = "+sqlbase.Quote(from)); err != nil {
		return fmt.Errorf("allow %s as a clone donor: %w", source.Node, sqlbase.ClassifyError(err))
	}
	if err := limitCloneBandwidth(ctx, l, rate); err != nil {
		return err
	}
	encryption, err := configureCloneTLS(ctx, l, source)
	if err != nil {
		return err
	}
	err = l.Exec(ctx, fmt.Sprintf("CLONE INSTANCE FROM %s@%s:%d IDENTIFIED BY %s DATA DIRECTORY = %s%s",
		sqlbase.Quote(source.Account.User), sqlbase.Quote(source.Host), source.Port,
		sqlbase.Quote(source.Account.Password), sqlbase.Quote(dir), encryption))
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return errors.Join(ctx.Err(), s.killCloneConnection(context.WithoutCancel(ctx), l.ID))
	}
	return fmt.Errorf("clone %s: %w", source.Node, sqlbase.ClassifyError(err))
}

// configureCloneTLS sets the source's CA and client certificate for the next clone, and returns the
// clause that requires TLS. If source does not specify a file, the current setting is kept.
func configureCloneTLS(ctx context.Context, l *sqlbase.Connection, source db.Source) (clause string, err error) {
	if !source.TLS.Enabled {
		return "", nil
	}
	for variable, file := range map[string]string{"clone_ssl_ca": source.TLS.CA, "clone_ssl_cert": source.TLS.Cert,
		"clone_ssl_key": source.TLS.Key} {
		if file == "" {
			continue
		}
		if err := l.Exec(ctx, "SET GLOBAL "+variable+" = "+sqlbase.Quote(file)); err != nil {
			return "", fmt.Errorf("set variable %s: %w", variable, sqlbase.ClassifyError(err))
		}
	}
	return " REQUIRE SSL", nil
}

// limitCloneBandwidth sets the speed limit for the next clone. It sets both the data limit and the
// network limit on the receiving server, in whole MiB per second.
func limitCloneBandwidth(ctx context.Context, l *sqlbase.Connection, bytesPerSecond int64) error {
	mib := (bytesPerSecond + 1<<20 - 1) >> 20
	err := l.Exec(ctx, fmt.Sprintf("SET GLOBAL clone_max_data_bandwidth = %d", mib))
	if err == nil {
		err = l.Exec(ctx, fmt.Sprintf("SET GLOBAL clone_max_network_bandwidth = %d", mib))
	}
	if err != nil {
		return fmt.Errorf("limit the clone bandwidth: %w", sqlbase.ClassifyError(err))
	}
	return nil
}

// killCloneConnection kills the abandoned connection that is running the clone statement.
func (s *Server) killCloneConnection(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, killCloneTimeout)
	defer cancel()
	return s.ObserveConn.Use(ctx, func(l *sqlbase.Connection) error {
		if err := l.Exec(ctx, fmt.Sprintf("KILL %d", id)); err != nil && sqlbase.ErrorCode(err) != erNoSuchThread {
			return fmt.Errorf("kill the clone statement: %w", sqlbase.ClassifyError(err))
		}
		return nil
	})
}

// killCloneTimeout is the timeout for killing a canceled clone.
const killCloneTimeout = 5 * time.Second

// erNoSuchThread is the server error ER_NO_SUCH_THREAD.
const erNoSuchThread = 1094
