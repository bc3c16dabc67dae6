package frr

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestReadNeighbors_ParsesAllASNotations(t *testing.T) {
	for text, want := range map[string]asNumber{`65001`: "65001", `"0.65001"`: "0.65001", `"1.10"`: "1.10"} {
		found, err := readNeighbors(json.NewDecoder(
			strings.NewReader(`{"10.0.0.1":{"remoteAs":` + text + `,"localAs":65000,"bgpState":"Established"}}`)))
		if err != nil || found[netip.MustParseAddr("10.0.0.1")].RemoteAS != want {
			t.Errorf("%s: %v, %v", text, found, err)
		}
	}
}

// With addpath-tx, FRR lists advertisedTo under each path instead of under the prefix.
func TestReadAnnouncement_ListsPeersThatReceiveRoute(t *testing.T) {
	const own = `"valid":true,"sourced":true,"local":true,"bestpath":{"overall":true}`
	for name, tt := range map[string]struct {
		shown string
		want  []netip.Addr
	}{
		"listed under the prefix": {`{"advertisedTo":{"10.0.0.1":{}},"paths":[{` + own + `}]}`,
			[]netip.Addr{netip.MustParseAddr("10.0.0.1")}},
		"listed under the local path": {`{"paths":[{"valid":true,"advertisedTo":{"10.0.0.9":{}}},{` + own +
			`,"advertisedTo":{"10.0.0.1":{}}}]}`, []netip.Addr{netip.MustParseAddr("10.0.0.1")}},
		"not advertised":                        {`{"paths":[{` + own + `}]}`, nil},
		"listed only under another host's path": {`{"paths":[{"valid":true,"advertisedTo":{"10.0.0.9":{}}}]}`, nil},
	} {
		found, err := readAnnouncement(json.NewDecoder(strings.NewReader(tt.shown)))
		if err != nil || !slices.Equal(found.advertisedTo, tt.want) {
			t.Errorf("%s: %v, %v", name, found.advertisedTo, err)
		}
	}
}
