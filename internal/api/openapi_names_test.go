package api_test

import (
	"cmp"
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/api"
)

// pinnedSchemaNames maps Go types to their schema names, where the two differ. Generated clients
// depend on schema names, so a schema keeps its name when its Go type is renamed or moved.
var pinnedSchemaNames = map[string]string{
	"api.Acknowledgement":           "api.Taken",
	"api.AddNodeRequest":            "api.NewNode",
	"api.ApplyProgress":             "api.Applying",
	"api.BootstrapPlan":             "api.Begin",
	"api.CheckResult":               "api.CheckAnswer",
	"api.ConnectionTable":           "api.Ledger",
	"api.CreateTokenRequest":        "api.NewToken",
	"api.DurationEstimate":          "api.Took",
	"api.EndpointDelay":             "api.Endpoint",
	"api.FailoverForecast":          "api.IfGone",
	"api.IssuedToken":               "api.GivenToken",
	"api.LastOutage":                "api.LastTime",
	"api.LostReport":                "api.Lost",
	"api.NodeInvitation":            "api.InvitedNode",
	"api.NodeStatus":                "api.Row",
	"api.ObserveModePlan":           "api.Would",
	"api.OperationRequest":          "api.Ask",
	"api.OutageEstimate":            "api.Budget",
	"api.OutagePhase":               "api.Stretch",
	"api.OutageScenario":            "api.Way",
	"api.PhaseComparison":           "api.Then",
	"api.RejectedCandidate":         "api.Alternative",
	"api.RejoinInspection":          "api.RejoinLook",
	"api.RemovalStatus":             "api.LeavingNode",
	"api.RowComparison":             "api.LostSince",
	"api.ScheduledRequest":          "api.Appointment",
	"api.SettingsChangeRequest":     "api.SettingsAsk",
	"api.StoreStatus":               "api.Store",
	"api.SwitchPlan":                "api.Plan",
	"api.SwitchPreview":             "api.Preview",
	"api.SwitchSummary":             "api.LastSwitch",
	"api.TableChanges":              "api.LostRows",
	"api.WaitCondition":             "api.Waiting",
	"auth.Action":                   "access.Action",
	"auth.Principal":                "access.Person",
	"cluster.CheckBreach":           "cluster.Strain",
	"cluster.EndpointStatus":        "cluster.Lead",
	"cluster.ErrantSummary":         "cluster.Lost",
	"cluster.FinishedRejoin":        "cluster.Rejoined",
	"cluster.HealthResult":          "cluster.LayerView",
	"cluster.HistoryReset":          "cluster.Reset",
	"cluster.ReleasedLease":         "cluster.Over",
	"convergence.AddressPath":       "reach.Path",
	"convergence.ClientConnections": "reach.Clients",
	"convergence.Distribution":      "reach.Distribution",
	"convergence.DocumentedTimeout": "reach.Known",
	"convergence.EndpointLatency":   "reach.Calls",
	"convergence.Host":              "reach.Host",
	"convergence.KeepaliveStats":    "reach.Heard",
	"convergence.Login":             "reach.Login",
	"convergence.NodeLogins":        "reach.Logins",
	"convergence.Note":              "reach.Note",
	"convergence.ServerLimits":      "reach.Server",
	"reasons.Entry":                 "health.Row",
	"timeline.ClockAlignment":       "timeline.Placing",
	"timeline.DurationStats":        "timeline.Typical",
	"timeline.RejectedCandidate":    "timeline.Passed",
}

// schemaName returns the name of a type's schema in openapi.json.
func schemaName(t reflect.Type) string { return cmp.Or(pinnedSchemaNames[t.String()], t.String()) }

func TestOpenAPI_KeepsReleasedSchemaNames(t *testing.T) {
	var doc struct {
		Components struct{ Schemas map[string]object }
	}
	if err := json.Unmarshal([]byte(api.OpenAPI), &doc); err != nil {
		t.Fatal(err)
	}
	released, err := os.ReadFile("testdata/released_schemas.txt")
	if err != nil || len(released) == 0 {
		t.Fatalf("read the released schema names: %d bytes, %v", len(released), err)
	}
	for name := range strings.FieldsSeq(string(released)) {
		if doc.Components.Schemas[name] == nil {
			t.Errorf("openapi.json lacks the released schema %s: add its Go type to pinnedSchemaNames", name)
		}
	}
}
