package sim

import (
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/platform/testsuite"
)

// TestScriptedFaultSequences_CompleteWithoutViolations runs each story with a few seeds. No run may fail, and at least one
// must reach the situation that the story tests. Package mutants verifies that the stories detect
// the bugs that they target.
func TestScriptedFaultSequences_CompleteWithoutViolations(t *testing.T) {
	testsuite.RequireIntegration(t, "a long simulation")
	for _, name := range StoryNames() {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			completed := 0
			for seed := range uint64(storySeeds) {
				s, err := RunStory(name, seed, false)
				if err != nil {
					t.Fatal(err)
				}
				if s.Failure != "" {
					again, _ := RunStory(name, seed, true)
					lines := strings.Split(again.Trace, "\n")
					t.Fatalf("seed %d: %s\n%s", seed, s.Failure, strings.Join(lines[max(0, len(lines)-80):], "\n"))
				}
				if s.Completed {
					completed++
				}
			}

			t.Logf("%d of %d seeds reached the tested situation", completed, storySeeds)
			if completed == 0 {
				t.Errorf("none of %d seeds reached the tested situation", storySeeds)
			}
		})
	}
}

// TestSkipGTIDSequenceNumbers_ElectionCompletesWithoutEpochMarker runs storyCrashBeforeMarker with
// servers that refuse the epoch marker when they skip GTID sequence numbers.
func TestSkipGTIDSequenceNumbers_ElectionCompletesWithoutEpochMarker(t *testing.T) {
	i := slices.IndexFunc(stories, func(s storyDef) bool { return s.name == "primary crashes before writing its epoch marker" })
	isReached := false
	for seed := range uint64(storySeeds) {
		result := stories[i].runWith(simOverrides{skipWithoutMarker: true}, seed, false)
		if result.Failure != "" {
			t.Errorf("seed %d: %s", seed, result.Failure)
		}
		isReached = isReached || result.Completed
	}
	if !isReached {
		t.Errorf("none of %d seeds reached the tested situation", storySeeds)
	}
}

// storySeeds is the number of seeds that each story runs with.
const storySeeds = 5
