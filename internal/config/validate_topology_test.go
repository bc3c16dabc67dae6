package config

import (
	"slices"
	"strings"
	"testing"
)

func TestValidate_ChecksManualSites(t *testing.T) {
	if got := mustParse(t, hybridConfig+dataCentreVIPs+"automation: {manual_sites: [cloud]}\n").ProtocolSettings().ManualSites; len(got) != 1 || got[0] != "cloud" {
		t.Errorf("the manual sites are %q, want cloud", got)
	}
	wantFindings(t, hybridConfig+"dns: {zone: shop.test}\nautomation: {manual_sites: [clod]}\n",
		`baton.yaml:15: automation.manual_sites[0]: there is no site "clod"; use a, b or cloud`)
}

func TestValidate_ChecksCascadingReplicas(t *testing.T) {
	for name, tt := range map[string]struct {
		keys map[string]string // additional keys of the node with this address
		want []string
	}{
		"replica of a replica": {map[string]string{"10.2.0.12": "never: true, follows: b1"}, nil},
		"node that can be promoted": {map[string]string{"10.2.0.12": "follows: b1"}, []string{
			"baton.yaml:8: nodes[3].follows: a cascading replica cannot be promoted; add never: true to this node, or remove follows"}},
		"itself": {map[string]string{"10.2.0.12": "never: true, follows: b2"}, []string{
			"baton.yaml:8: nodes[3].follows: a node cannot follow itself; name another data node"}},
		"unknown source": {map[string]string{"10.2.0.12": "never: true, follows: b9"}, []string{
			`baton.yaml:8: nodes[3].follows: "b9" is not a data node; use a1, a2, b1, b2 or c1`}},
		"two levels": {map[string]string{"10.2.0.12": "never: true, follows: b1", "10.3.0.11": "never: true, follows: b2"}, []string{
			"baton.yaml:9: nodes[4].follows: b2 is a cascading replica itself; name a node without follows"}},
		"witness": {map[string]string{"10.3.0.11": "role: witness, follows: b1"}, []string{
			"baton.yaml:9: nodes[4].follows: a witness has no database server; remove this key, or set role: data"}},
	} {
		t.Run(name, func(t *testing.T) {
			text := hybridConfig + "dns: {zone: shop.test}\n"
			for address, keys := range tt.keys {
				text = strings.Replace(text, address, address+", "+keys, 1)
			}
			wantFindings(t, text, tt.want...)
		})
	}
}

func TestValidate_ReportsDataNodeWithoutSite(t *testing.T) {
	text := strings.Replace(hybridConfig, "10.1.0.12, site: a", "10.1.0.12", 1) + "dns: {zone: shop.test}\n"
	running, found := Parse("baton.yaml", []byte(text))
	i := slices.IndexFunc(found, func(f Finding) bool { return f.Kind == NodeWithoutSite })
	if running == nil || i < 0 || found[i].Key != "nodes[1].site" || !found[i].FailsCheck {
		t.Fatalf("want a warning that fails `baton config check`, got %v", found)
	}
	if found.RefuseNewNodesWithoutSite(nil).Err() == nil {
		t.Error("a new cluster was accepted")
	}
	if err := found.RefuseNewNodesWithoutSite(running).Err(); err != nil {
		t.Errorf("a running cluster cannot be changed: %v", err)
	}
}
