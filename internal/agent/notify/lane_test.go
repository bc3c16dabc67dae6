package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestOneThatIsRefusedHoldsUpNoOther: neither what waits behind it nor what comes later.
func TestOneThatIsRefusedHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &mailbox{odd: "1"}
		var log bytes.Buffer
		b := running(t, &log, Receiver{Name: "chat", Sender: m})
		for i := range 4 {
			b.Put(notice(fmt.Sprint(i), Note))
		}
		time.Sleep(firstTry)
		synctest.Wait()
		if fmt.Sprint(m.got) != "[0 2 3]" {
			t.Errorf("told: %v", m.got)
		}
		time.Sleep(10 * time.Minute) // it is tried once a minute by now
		b.Put(notice("news", Critical))
		synctest.Wait() // no time passes
		if fmt.Sprint(m.got) != "[0 2 3 news]" {
			t.Errorf("told then: %v", m.got)
		}
		m.change(func() { m.odd = "" })
		time.Sleep(longest)
		synctest.Wait()
		if fmt.Sprint(m.got) != "[0 2 3 news 1]" {
			t.Errorf("told in the end: %v", m.got)
		}
	})
}

// dingtalk is its robot as documented: twenty messages a minute, and for more ten minutes of
// nothing.
type dingtalk struct {
	Hook
	at     []time.Time
	banned time.Time
	got    []string
}

func (d *dingtalk) Send(_ context.Context, all ...Notice) error {
	if time.Now().Before(d.banned) {
		return &tooManyError{errors.New("send too fast (130101)")}
	}
	d.at = slices.DeleteFunc(append(d.at, time.Now()), func(at time.Time) bool { return time.Since(at) >= time.Minute })
	if len(d.at) > 20 {
		d.banned = time.Now().Add(10 * time.Minute)
	}
	for _, n := range all {
		d.got = append(d.got, n.ID)
	}
	return nil
}

func TestARobotIsNotToldMoreThanItTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dingtalk{Hook: Hook{Kind: "dingtalk"}}
		var log bytes.Buffer
		b := running(t, &log, Receiver{Name: "chat", Sender: d})
		var want []string
		for i := range 600 { // for five minutes, one every half second
			want = append(want, fmt.Sprint(i))
			b.Put(notice(fmt.Sprint(i), Note))
			time.Sleep(500 * time.Millisecond)
			synctest.Wait()
			if i == 9 && len(d.got) != 10 {
				t.Errorf("the first ones are told late: %v", d.got)
			}
		}

		time.Sleep(10 * time.Second)
		synctest.Wait()
		if !d.banned.IsZero() || !slices.Equal(d.got, want) {
			t.Errorf("it has banned us at %v; told: %v", d.banned, d.got)
		}
	})
}

func TestNoticesGoIntoOneMessageAsFarAsTheyFit(t *testing.T) {
	one := sample()
	long := one
	long.Detail = strings.Repeat("x", 1800)
	h := Hook{Kind: "wecom"}
	for name, tt := range map[string]struct {
		all  []Notice
		want int
	}{
		"all of them":                 {[]Notice{one, one, one}, 3},
		"until one is too long":       {[]Notice{one, one, long, one}, 2},
		"not the next one":            {[]Notice{long, long}, 1},
		"one that is too long itself": {[]Notice{{Detail: strings.Repeat("x", 4000)}, one}, 1},
	} {
		if got := h.Gather(tt.all); got != tt.want {
			t.Errorf("%s: %d, want %d", name, got, tt.want)
		}
	}

	if got := (Hook{Kind: "webhook"}).Gather([]Notice{one, one}); got != 1 {
		t.Errorf("a webhook gets %d at once", got)
	}
}
