package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Upkeep keeps an etcd that somebody else runs from filling up: as it comes it keeps every
// version of every key for ever, and takes no writes once it has 2 GiB of them. Where only
// Baton uses it, Baton has it forget what is old; of one that others use too that is for its
// owner to decide, and people are told if nobody does. It is for one goroutine.
type Upkeep struct {
	etcd  *Etcd
	marks []mark // revisions of the last hour, oldest first
	all   bool   // at the last look nothing of that hour was forgotten
}

type mark struct {
	at  time.Time
	rev int64
}

const (
	// everything is how the keys of all of Baton's clusters begin.
	everything = "/baton/"
	// keeps is how much of its history Baton leaves in an etcd of its own. It needs none: a
	// watch that lags lists everything anew.
	keeps = 10 * time.Minute
	// ownersTime is how long an owner may let history grow. etcd's own compaction, and that
	// of Kubernetes, forget sooner.
	ownersTime = 2 * time.Hour
	// defaultQuota is etcd's where it does not tell, and full how much of it is nearly all.
	defaultQuota = 2 << 30
	full         = 0.8
)

// NewUpkeep makes one. It asks nobody.
func NewUpkeep(e *Etcd) *Upkeep { return &Upkeep{etcd: e} }

// Look does what is to be done every few minutes, and says what people have to do; nothing
// if all is well.
func (u *Upkeep) Look(ctx context.Context, now time.Time) (problem string, err error) {
	rev, others, err := u.users(ctx)
	if err != nil {
		return "", err
	}
	u.marks = append(u.marks, mark{now, rev})

	if !others {
		err = u.forget(ctx, now.Add(-keeps))
	} else {
		u.all, err = u.grows(ctx, now.Add(-ownersTime))
	}
	if err != nil {
		return "", err
	}
	var problems []string
	if others && u.all {
		problems = append(problems, fmt.Sprintf("it has forgotten nothing for %s and others use it too, so Baton leaves its history alone", ownersTime))
	}
	size, err := u.size(ctx)
	if size != "" {
		problems = append(problems, size)
	}
	return strings.Join(problems, "; "), err
}

// users returns the present revision, and whether there is anything but Baton's. Whoever may
// not see all keys takes it that there is.
func (u *Upkeep) users(ctx context.Context) (rev int64, others bool, err error) {
	err = u.etcd.do(ctx, reading, func(ctx context.Context, c *clientv3.Client) error {
		own, err := c.Get(ctx, everything, clientv3.WithPrefix(), clientv3.WithCountOnly())
		if err != nil {
			return err
		}
		rev = own.Header.Revision
		all, err := c.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(rev))
		if errors.Is(err, rpctypes.ErrPermissionDenied) {
			others = true
			return nil
		}
		if err == nil {
			others = all.Count > own.Count
		}
		return err
	})
	if err != nil {
		return 0, false, fmt.Errorf("see who uses the store: %w", err)
	}
	return rev, others, nil
}

// forget has etcd forget all versions that were replaced before a time.
func (u *Upkeep) forget(ctx context.Context, before time.Time) error {
	rev := u.newest(before)
	if rev == 0 {
		return nil
	}
	err := u.etcd.do(ctx, reading, func(ctx context.Context, c *clientv3.Client) error { // it may be said twice
		_, err := c.Compact(ctx, rev)
		return err
	})
	if err != nil && !errors.Is(err, ErrCompacted) {
		return fmt.Errorf("have the store forget old versions: %w", err)
	}
	return nil
}

// grows reports whether etcd still has what it had before a time; as before while that is
// not known.
func (u *Upkeep) grows(ctx context.Context, before time.Time) (bool, error) {
	rev := u.newest(before)
	if rev == 0 {
		return u.all, nil
	}
	err := u.etcd.do(ctx, reading, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Get(ctx, everything, clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(rev))
		return err
	})
	if errors.Is(err, ErrCompacted) {
		return false, nil
	}
	return err == nil, err
}

// newest is the last revision before a time, and forgets older ones; 0: none is known.
func (u *Upkeep) newest(before time.Time) int64 {
	for len(u.marks) > 1 && !u.marks[1].at.After(before) {
		u.marks = u.marks[1:]
	}
	if len(u.marks) == 0 || u.marks[0].at.After(before) {
		return 0
	}
	return u.marks[0].rev
}

// size says that etcd is nearly full, or takes no writes any more. Only administrators may
// ask where it knows users.
func (u *Upkeep) size(ctx context.Context) (string, error) {
	s, err := u.etcd.Status(ctx)
	if err != nil {
		return "", err
	}
	for _, a := range s.Alarms {
		if a.Kind == "NOSPACE" {
			return a.Member + " has no space left and takes no writes", nil
		}
	}
	for _, m := range s.Members {
		if quota := m.quota(); quota > 0 && float64(m.DBBytes) > full*float64(quota) {
			return fmt.Sprintf("%s has %d of %d MiB", m.Name, m.DBBytes>>20, quota>>20), nil
		}
	}
	return "", nil
}

// quota is how large a member's file may become; negative: as large as the disk.
func (m Member) quota() int64 {
	if m.Quota == 0 {
		return defaultQuota
	}
	return m.Quota
}

// longHistory is more than Baton writes in two hours.
const longHistory = 200_000

// Fills says what people have to do so that an etcd which others use too does not fill up,
// as far as one look can tell; nothing if all is well.
func (u *Upkeep) Fills(ctx context.Context) (string, error) {
	rev, others, err := u.users(ctx)
	if err != nil {
		return "", err
	}
	if others && rev > longHistory {
		u.marks = []mark{{rev: 1}}
		if u.all, err = u.grows(ctx, time.Now()); err != nil {
			return "", err
		}
		if u.all {
			return fmt.Sprintf("it has kept every version of every key since it was made, %d by now", rev), nil
		}
	}
	return u.size(ctx)
}
