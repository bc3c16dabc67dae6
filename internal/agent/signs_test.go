package agent

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/core/detect"
	"github.com/baton-db/baton/internal/monitor/timeline"
	"github.com/baton-db/baton/internal/platform/clock"
)

// during is a recorder that has seen a switch begin, so that it keeps what comes.
func during(epoch cluster.Epoch) *timeline.Recorder {
	r := timeline.NewRecorder(timeline.Options{Node: "db2", Clock: "boot", Now: clock.Now})
	r.Saw(cluster.Record{Epoch: epoch, Phase: cluster.PhasePromoting}, 1)
	return r
}

func TestTheSignsOfAFailureCountFromTheLastSignOfLife(t *testing.T) {
	renewed := clock.Now().Add(-3 * time.Second)
	for name, tt := range map[string]struct {
		answered cluster.Instant
		why      cluster.Reason
		want     []cluster.Instant
	}{
		"its host is gone": {renewed.Add(-100 * time.Millisecond),
			cluster.LeaseExpired, []cluster.Instant{renewed}},
		"only its agent is, for a while": {renewed.Add(time.Second), cluster.LeaseExpired,
			[]cluster.Instant{renewed, renewed.Add(time.Second)}},
	} {
		t.Run(name, func(t *testing.T) {
			l := reviewed()
			l.Self, l.timeline, l.answered = "db2", during(5), &lastAnswers{}
			l.Cache.Lease.Holder, l.Cache.Lease.SeenAt = "db1", renewed
			l.answered.saw("db1", tt.answered)
			l.suspect()
			l.proved("db1", tt.why)
			p, _ := l.timeline.Part(5)
			var since []cluster.Instant
			for _, e := range p.Events {
				if e.Step == timeline.StepDetect && e.Outcome == timeline.OK {
					since = append(since, e.At)
				}
			}

			if diff := cmp.Diff(tt.want, since); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestAPrimaryThatAnswersNoWritesIsOnTheTimeline(t *testing.T) {
	ms := func(n int) cluster.Instant {
		return cluster.Instant(time.Hour).Add(time.Duration(n) * time.Millisecond)
	}
	write := func(asked, ended int, how detect.WriteOutcome) detect.WriteAttempt {
		return detect.WriteAttempt{StartedAt: ms(asked), EndedAt: ms(ended), Outcome: how}
	}
	for name, tt := range map[string]struct {
		writes []detect.WriteAttempt
		want   []cluster.Instant // since when
		lasts  bool
	}{
		"all come back": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 255, detect.WriteDone)}, nil, false},
		"commits wait for a replica": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 950, detect.WriteAwaitsAck), write(1000, 1700, detect.WriteAwaitsAck)}, []cluster.Instant{ms(5)}, true},
		"and do not any more": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 950, detect.WriteAwaitsAck), write(1000, 1100, detect.WriteDone)}, []cluster.Instant{ms(5)}, false},
		"one takes long": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 850, detect.WriteDone)}, []cluster.Instant{ms(250)}, false},
		"none has come back in this term yet": {[]detect.WriteAttempt{write(0, 700, detect.WriteAwaitsAck),
			write(750, 760, detect.WriteDone)}, nil, false},
		"a backup holds a lock": {[]detect.WriteAttempt{write(0, 5, detect.WriteDone),
			write(250, 950, detect.WriteLocked)}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := stall{timeline: during(5)}
			for _, w := range tt.writes {
				s.saw(w, 250*time.Millisecond)
			}
			p, _ := s.timeline.Part(5)
			var since []cluster.Instant
			for _, e := range p.Events {
				since = append(since, e.At)
			}
			if diff := cmp.Diff(tt.want, since); diff != "" || s.lasts() != tt.lasts {
				t.Errorf("it lasts: %t; (-want +got):\n%s", s.lasts(), diff)
			}
		})
	}
}

// The nodes write their parts of a switch twice a second: what was read before that may
// lack the end.
func TestTheOutageIsToldOnceAllHaveToldTheirPart(t *testing.T) {
	l := reviewed()
	steady := clock.Now()
	l.Cache.PhaseStartedAt = steady
	l.lastSwitch = &api.LastSwitch{Epoch: 5, Took: timeline.Millis(time.Second)}
	for after, known := range map[time.Duration]bool{-time.Minute: false, 500 * time.Millisecond: false,
		1500 * time.Millisecond: true} {
		if l.lastRead = steady.Add(after); (l.outage() != nil) != known {
			t.Errorf("read %s after the switch, it is known: %t", after, !known)
		}
	}
	l.Cache.Record.Epoch = 6
	if l.outage() != nil {
		t.Error("the outage of the switch before is told of this one")
	}
}

func TestOneNodeSaysThatTheUsersStatementFails(t *testing.T) {
	for self, want := range map[cluster.NodeName]string{"db1": "db3: denied", "db2": "db1: denied", "db3": ""} {
		l := reviewed()
		l.Self = self
		for _, n := range []cluster.NodeName{"db1", "db2", "db3"} {
			if n == self {
				continue
			}
			state := cluster.HealthUp
			if n == "db2" {
				state = cluster.HealthDown // then that is what is wrong
			}
			l.sawLayer(n, detect.ServerProbe, cluster.HealthResult{State: state})
			l.sawReads(n, "denied")
		}

		l.sayReads()
		if got := l.Conditions[cluster.BusinessReadFailing].Detail; got != want {
			t.Errorf("%s says %q, want %q", self, got, want)
		}
		l.sawReads("db1", "")
		l.sawReads("db3", "")
		if l.sayReads(); len(l.Conditions) > 0 {
			t.Errorf("%s goes on saying %v", self, l.Conditions)
		}
	}
}
