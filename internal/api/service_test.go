package api_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/auth"
)

func TestServiceStatus_AddsJSONFieldsWithoutChangingExistingValues(t *testing.T) {
	st := api.NewStatus(apitest.WithFailingCheck(apitest.HealthyService(), "lb2", "status 503"))
	for role, wants := range map[auth.Role][]string{
		auth.Viewer: {`"service":true`, `"primary":"lb1"`, `"part":"primary"`, `"part":"replica"`, `{"port":443,"listening":true}`,
			`{"name":"page","state":"failing","failures":3,"detail":"status 503"}`},
		auth.Anonymous: {`{"name":"page","state":"failing","failures":3,"detail":"(withheld)"}`},
	} {
		text, err := json.Marshal(api.RedactForRole(role, st))
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range wants {
			if !strings.Contains(string(text), want) {
				t.Errorf("the status for the role %q lacks %s: %s", role, want, text)
			}
		}
		if role == auth.Anonymous && strings.Contains(string(text), "status 503") {
			t.Errorf("an anonymous caller sees the detail of a check: %s", text)
		}
	}
}

func TestIsSettled_ServiceMustBeHealthyOnAllNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		snapshot api.Snapshot
		want     bool
	}{
		"healthy":                     {apitest.HealthyService(), true},
		"the standby fails a check":   {apitest.WithFailingCheck(apitest.HealthyService(), "lb2", "status 503"), false},
		"the active node fails one":   {apitest.WithFailingCheck(apitest.HealthyService(), "lb1", "status 503"), false},
		"the standby does not listen": {apitest.WithClosedPort(apitest.HealthyService(), "lb2"), false},
	} {
		if got := api.NewStatus(tt.snapshot).IsSettled(); got != tt.want {
			t.Errorf("%s: settled %t, want %t", name, got, tt.want)
		}
	}
}

func TestHealthCheckTiming_ComputesFailureDetectionTime(t *testing.T) {
	for want, check := range map[time.Duration]api.HealthCheckTiming{
		3500 * time.Millisecond: {Every: 500 * time.Millisecond, Timeout: time.Second, Fall: 3},
		7 * time.Second:         {Every: 2 * time.Second, Timeout: time.Second, Fall: 3},
		0:                       {},
	} {
		if got := check.DetectionTime(); got != want {
			t.Errorf("%+v: got %s, want %s", check, got, want)
		}
	}
}
