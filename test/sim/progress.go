package sim

import (
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
)

// fenceProgress is executor.Progress: it samples the server while a fence waits, and package detect
// judges the samples.
type fenceProgress struct {
	a        *agent
	watch    int             // the number of the newest watch; the timers of older ones are void
	since    cluster.Instant // 0: the server is not watched
	progress detect.ProgressTracker
}

func (p *fenceProgress) Watch() (stop func()) {
	p.watch++
	a, watch := p.a, p.watch
	p.since, p.progress = a.h.clock(), detect.ProgressTracker{}
	var sample func()
	sample = func() {
		if watch != p.watch {
			return
		}
		a.after(a.n.Settings.HangTimeout/4, sample)
		srv, now := a.h.srv, a.h.clock()
		s := detect.ActivitySample{At: now, LogWritten: srv.answers() && !srv.full && srv.large.committing}
		if left := time.Duration(srv.large.undoneAt - a.w.now); srv.answers() && left > 0 {
			s.InnoDBSample = detect.InnoDBSample{At: now, Rows: map[string]uint64{"applier": rowsIn(left)}}
		}
		p.progress = p.progress.Observe(s, a.n.Settings.HangTimeout)
	}
	sample()
	return func() {
		if watch == p.watch {
			p.watch, p.since = p.watch+1, 0
		}
	}
}

func (p *fenceProgress) IsBusy() bool {
	return p.progress.FenceEvidence().IsYoungerThan(p.a.h.clock(), p.a.n.Settings.HangTimeout)
}

func (p *fenceProgress) IsStalled() bool {
	return p.since != 0 && p.a.h.clock().Sub(p.since) >= p.a.n.Settings.HangTimeout && !p.IsBusy()
}
