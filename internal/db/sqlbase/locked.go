package sqlbase

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/baton-db/baton/internal/db"
	"github.com/baton-db/baton/internal/platform/clock"
)

// Locked runs a statement that gives up after limit if a lock is not granted, and says
// then who has it: only while it waits does the server tell.
func (s *Session) Locked(ctx context.Context, limit time.Duration, statement func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	found := make(chan string, 1)
	go func() {
		defer close(found)
		if clock.Waited(ctx, limit/2) {
			found <- s.server.whoLocks(ctx)
		}
	}()

	began := time.Now()
	err := statement()
	if Code(err) == ErStatementTimedOut || Code(err) == ErQueryInterrupted && time.Since(began) >= limit {
		err = fmt.Errorf("%w: %w", db.ErrLockWait, err)
	} else if Verdict(err) != db.VerdictLockWait {
		return err
	}
	select {
	case who := <-found:
		if who != "" {
			err = fmt.Errorf("%w; %s", err, who)
		}
	case <-time.After(answerWithin): // clients wait for this to end
	}
	return err
}

// Interrupted runs a statement, and ends it from another connection after limit. It is for servers
// whose lock timeouts are whole seconds.
func (s *Session) Interrupted(ctx context.Context, limit time.Duration, statement string) error {
	id, err := s.Link.Value(ctx, "SELECT CONNECTION_ID()")
	if err != nil {
		return err
	}
	running, ended := context.WithCancel(ctx)
	var killer sync.WaitGroup
	killer.Go(func() {
		if !clock.Waited(running, limit) {
			return
		}
		// If this fails, the server's own timeout ends the statement.
		call, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if l, err := s.server.DialAgent(call); err == nil {
			defer l.Close()
			_ = l.Exec(call, fmt.Sprintf("KILL QUERY %d", Number(id)))
		}
	})
	err = s.Exec(ctx, statement)
	ended()
	killer.Wait() // a late KILL must not hit the next statement
	return err
}

// answerWithin is how long is waited for the names once the statement has given up.
const answerWithin = 100 * time.Millisecond

// mostNamed are how many tables and sessions are named.
const mostNamed = 3

// whoLocks says in words what is locked while Baton's session waits, and who may have done
// it. Servers do not tell who has locked a table (LOCK TABLES) from those who use it: he is
// idle, mostly for longer than others.
func (s *Server) whoLocks(ctx context.Context) string {
	l, err := s.DialAgent(ctx)
	if err != nil {
		return ""
	}
	defer l.Close()
	o, err := s.obstacles(ctx, l, true)
	if err != nil || o.WaitingFor == "" {
		return ""
	}

	slices.SortFunc(o.Clients, func(a, b db.Client) int {
		return cmp.Or(cmp.Compare(b.Age, a.Age), cmp.Compare(a.Thread, b.Thread))
	})
	text := "it is " + strings.ToLower(o.WaitingFor)
	if tables := tablesInUse(ctx, l); len(tables) > 0 {
		text += "; in use: " + first(tables)
	}
	if len(o.Clients) > 0 {
		text += "; the lock may be of " + first(o.Clients)
	}
	return text
}

// tablesInUse are the tables that somebody has locked or is reading or writing.
func tablesInUse(ctx context.Context, l *Link) []string {
	rows, err := l.Query(ctx, "SHOW OPEN TABLES WHERE In_use > 0")
	if err != nil {
		return nil
	}
	var tables []string
	for _, row := range rows {
		if row["Database"] != "mysql" {
			tables = append(tables, row["Database"]+"."+row["Table"])
		}
	}
	return tables
}

// first names the first few.
func first[T any](all []T) string {
	var names []string
	for _, one := range all[:min(len(all), mostNamed)] {
		names = append(names, fmt.Sprint(one))
	}
	if more := len(all) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
