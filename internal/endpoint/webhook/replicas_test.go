package webhook_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint"
	"github.com/baton-db/baton/internal/endpoint/endpointtest"
	"github.com/baton-db/baton/internal/endpoint/webhook"
)

func TestSet_SendsEachListOfReplicasOnce(t *testing.T) {
	c := startConfigService(t)
	e := open(t, testOptions(c))
	for i, target := range []endpoint.Target{endpointtest.TargetWithReplicas(1, "db2"), endpointtest.TargetWithReplicas(2)} {
		for range 2 {
			err := e.Set(t.Context(), target)
			got, readErr := e.Observe(t.Context())
			if err = errors.Join(err, readErr, e.DoPeriodicWork(t.Context(), target)); err != nil || !got.Replicas.Satisfies(target.Replicas) {
				t.Fatalf("Observe() = %v, want %v; error: %v", got.Replicas, target.Replicas, err)
			}
		}
		if len(c.accepted) != i+1 {
			t.Errorf("the requests were %q", c.accepted)
		}
	}
}

func TestDoPeriodicWork_ResendsReplicaListThatCannotBeReadBack(t *testing.T) {
	c := startConfigService(t)
	o := testOptions(c)
	o.Requests[0].Body = "primary={{.Primary.Node}} sequence={{.Sequence}} readers={{range .Healthy}}{{.HostPort}}{{end}}"
	o.Observe = webhook.ObserveOptions{URL: o.Observe.URL, Match: `primary=(\S+)`}
	e, target := open(t, o), endpointtest.TargetWithReplicas(2, "db2")
	c.value = "primary=db1 sequence=1 readers="
	if err := e.Set(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	for check := 1; check <= 3; check++ {
		got, err := e.Observe(t.Context())
		if err = errors.Join(err, e.DoPeriodicWork(t.Context(), target)); err != nil || !got.ReplicasUnobservable {
			t.Fatalf("Observe() = %+v, %v", got, err)
		}
		c.withLock(func() {
			if c.value != "primary=db1 sequence=2 readers=10.77.0.12:3306" || len(c.accepted) != check {
				t.Errorf("after check %d the service has %q; the requests were %q", check, c.value, c.accepted)
			}
			c.value = "primary=db1 sequence=1 readers=" // a delayed request arrives
		})
	}
}

func TestSet_TemplateDataOmitsHealthyReplicasIfNoListIsPublished(t *testing.T) {
	c := startConfigService(t)
	o := testOptions(c)
	o.Requests[0].Body = "{{json .}}"
	if err := open(t, o).Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	const want = `{"Cluster":"shop","Epoch":7,"Primary":{"Node":"db1","Address":"10.77.0.11","Port":3306},` +
		`"Replicas":[{"Node":"db2","Address":"10.77.0.12","Port":3306}],"Planned":false,` +
		`"Value":"{\"cluster\":\"shop\",\"epoch\":7,\"node\":\"db1\",\"address\":\"10.77.0.11\",\"port\":3306}"}`
	if c.value != want {
		t.Errorf("got %s, want %s", c.value, want)
	}
}

func TestSet_SendsNothingAfterThrottledRead(t *testing.T) {
	c := startConfigService(t)
	var methods []string
	c.override = func(w http.ResponseWriter, r *http.Request) {
		methods = append(methods, r.Method)
		w.WriteHeader(http.StatusTooManyRequests)
	}
	err := open(t, testOptions(c)).Set(t.Context(), db1Target())
	c.withLock(func() {
		if endpoint.RetryAfter(err) == 0 || strings.Join(methods, " ") != http.MethodGet {
			t.Errorf("requests: %v; error: %v", methods, err)
		}
	})
}
