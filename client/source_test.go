package client

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// fakeAgents simulates three agents that listen on the same port at different loopback addresses.
type fakeAgents struct {
	Agents
	primary  atomic.Int32 // number of the primary; 0 if there is none
	requests [4]atomic.Int32
}

func newFakeAgents(t *testing.T) *fakeAgents {
	t.Helper()
	a := &fakeAgents{}
	for i := 1; i <= 3; i++ {
		host := fmt.Sprintf("127.0.0.%d", 10+i)
		l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(a.Port)))
		if err != nil {
			t.Fatal(err)
		}
		a.Port = l.Addr().(*net.TCPAddr).Port
		a.Hosts = append(a.Hosts, host)
		s := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			a.requests[i].Add(1)
			is := int(a.primary.Load()) == i
			if r.URL.Path == "/replica" {
				is = !is && i != 3 && r.URL.Query().Get("lag") == "10s"
			}
			if !is {
				http.Error(w, "no: the primary is another one", http.StatusServiceUnavailable)
			}
		})}}

		s.Start()
		t.Cleanup(s.Close)
	}
	return a
}

func TestAgents_FindsPrimaryAndReplicas(t *testing.T) {
	a := newFakeAgents(t)
	defer a.Close()
	// On a busy machine a response can arrive after stragglerTimeout, so poll until all are in time.
	for deadline := time.Now().Add(time.Minute); ; {
		_, err := a.Agents.Primary(t.Context())
		if err != nil && strings.Count(err.Error(), "no: the primary is another one") == 3 {
			break
		}
		if err == nil || !strings.Contains(err.Error(), "the others do not respond") || time.Now().After(deadline) {
			t.Fatalf("without a primary: %v", err)
		}
	}
	for _, i := range []int32{2, 1} {
		a.primary.Store(i)
		if got, err := a.Agents.Primary(t.Context()); err != nil || got != fmt.Sprintf("127.0.0.%d:3306", 10+i) {
			t.Errorf("the primary is agent %d, but the source returned %s, %v", i, got, err)
		}
	}
	if got, err := a.Replicas(t.Context()); err != nil || !slices.Equal(got, []string{"127.0.0.12:3306"}) {
		t.Errorf("replicas: %v, %v", got, err)
	}

	before := a.requests[3].Load()
	for range 10 {
		if _, err := a.Agents.Primary(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if now := a.requests[3].Load(); now > before+5 { // on a busy machine the primary may occasionally respond late
		t.Errorf("another node was polled %d times while the primary was healthy", now-before)
	}
}

func TestAgents_ErrorNamesUnreachableAgent(t *testing.T) {
	a := &Agents{Hosts: []string{"127.0.0.11"}, Port: 1}
	if _, err := a.Primary(t.Context()); err == nil || !strings.Contains(err.Error(), "127.0.0.11:1") ||
		!strings.Contains(err.Error(), "http.listen") {
		t.Errorf("unexpected error: %v", err)
	}
}
