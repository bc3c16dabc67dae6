package cli

import (
	"runtime/debug"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestBuildInfo_ExtractsCommit(t *testing.T) {
	const fullHash = "cf39f9a400d21234567890123456789012345678"
	for name, tt := range map[string]struct {
		info debug.BuildInfo
		want buildInfo
	}{
		"go install of a commit": {
			debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20261122025823-cf39f9a400d2"}},
			buildInfo{Version: "v0.0.0-20261122025823-cf39f9a400d2", Commit: "cf39f9a400d2", Time: "2026-11-22T02:58:23Z"},
		},
		"go install of a commit after a release": {
			debug.BuildInfo{Main: debug.Module{Version: "v1.2.1-0.20261122025823-cf39f9a400d2"}},
			buildInfo{Version: "v1.2.1-0.20261122025823-cf39f9a400d2", Commit: "cf39f9a400d2", Time: "2026-11-22T02:58:23Z"},
		},
		"go install of a release": {
			debug.BuildInfo{Main: debug.Module{Version: "v1.2.0"}},
			buildInfo{Version: "v1.2.0"},
		},
		"go build in a changed checkout": {
			debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20261122025823-cf39f9a400d2+dirty"},
				Settings: []debug.BuildSetting{
					{Key: "vcs.revision", Value: fullHash}, {Key: "vcs.time", Value: "2026-11-22T02:58:23Z"},
					{Key: "vcs.modified", Value: "true"},
				}},
			buildInfo{Version: "v0.0.0-20261122025823-cf39f9a400d2+dirty", Commit: fullHash,
				Time: "2026-11-22T02:58:23Z", Modified: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var got buildInfo
			got.readGoBuildInfo(&tt.info)
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
