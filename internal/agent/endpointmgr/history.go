package endpointmgr

import (
	"fmt"
	"slices"
	"strings"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/monitor/timeline"
)

// mostTold is how many different problems of one endpoint the timeline is told of in a
// term, and how many changes of its own view: it is bounded, and the log has all of them.
const mostTold = 3

// history is what the timeline has of an endpoint since it was wanted where it is.
type history struct {
	span     *timeline.Running // until it leads there
	problems map[timeline.Step][]string
	view     string // its own view, as it was told last
	views    int    // how often that was told beside the first, which is part of how it was led there
}

// tell tells the timeline what is new about an endpoint.
func (h *history) tell(t *timeline.Recorder, before, now endpoint.State) {
	switch {
	case now.Want.Epoch != before.Want.Epoch || now.Want.Node != before.Want.Node:
		h.begin(t, before, now)
	case (now.Settled || now.Told) && h.span != nil:
		h.span.End(timeline.OK, arrival(before, now))
		h.span, h.view = nil, now.Tells
	}
	h.tellProblem(t, now)
	h.tellView(t, before, now)
}

// begin has the endpoint wanted elsewhere, or nowhere.
func (h *history) begin(t *timeline.Recorder, before, now endpoint.State) {
	if h.span != nil {
		why := "not wanted any more"
		if before.Problem != nil {
			why = before.Problem.Error()
		}
		h.span.End(timeline.Failed, why)
	}

	*h = history{problems: map[timeline.Step][]string{}}
	if now.Want.Node != "" {
		h.span = t.Begin(timeline.Endpoint(now.Name), string(now.Kind))
	}
}

// arrival says how an endpoint came to lead where it should.
func arrival(before, now endpoint.State) string {
	var said []string
	if n := before.Attempts + 1; n > 1 {
		said = append(said, fmt.Sprintf("%d attempts", n))
	}
	if now.Told {
		said = append(said, "told, it cannot be asked")
	} else {
		said = append(said, "leads to "+now.Want.String())
	}
	if now.Tells != "" {
		said = append(said, now.Tells)
	}
	return strings.Join(said, ", ")
}

// tellProblem tells why an endpoint does not lead where it should, while that is being
// tried again: what it comes to may be long after. Of one that does lead there it tells
// what is wrong nevertheless, such as a router of two that refuses.
func (h *history) tellProblem(t *timeline.Recorder, now endpoint.State) {
	if now.Want.Node == "" || now.Problem == nil {
		return
	}

	step := timeline.Endpoint(now.Name)
	if now.Settled {
		step = timeline.SeenBy(now.Name)
	}
	said, told := now.Problem.Error(), h.problems[step]
	if len(told) >= mostTold || slices.Contains(told, said) {
		return
	}
	t.Note(step, timeline.Failed, said)
	h.problems[step] = append(told, said)
}

// tellView tells what an endpoint finds later than when it was led there, and something
// else than was told last.
func (h *history) tellView(t *timeline.Recorder, before, now endpoint.State) {
	if !now.Settled || !before.Settled || now.Want.Epoch != before.Want.Epoch ||
		now.Tells == "" || now.Tells == h.view || h.views >= mostTold {
		return
	}
	t.Note(timeline.SeenBy(now.Name), timeline.OK, now.Tells)
	h.view, h.views = now.Tells, h.views+1
}
