package timeline

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/baton-db/baton/internal/core/cluster"
)

// compareGolden compares got with testdata/name. With UPDATE_GOLDEN=1, it first rewrites the file.
func compareGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (-want +got; UPDATE_GOLDEN=1 rewrites it):\n%s", name, diff)
	}
}

func TestFullReport_MatchesGoldenFile(t *testing.T) {
	switches := map[string]Switch{
		"crash":     mustMerge(t, crashScenario(skewedClocks()).parts()),
		"partition": mustMerge(t, partitionScenario(skewedClocks()).parts()),
	}
	for name, s := range switches {
		for variant, text := range map[string]TextRenderer{
			"plain": {},
			"wide":  {Width: 160, Unicode: true},
			"color": {Width: 100, Unicode: true, Color: true},
		} {
			t.Run(name+" "+variant, func(t *testing.T) {
				var b bytes.Buffer
				if err := text.WriteFullReport(&b, s); err != nil {
					t.Fatal(err)
				}
				compareGolden(t, name+"."+variant+".txt", b.Bytes())
			})
		}
	}
}

func TestFullReport_PlainStyleIsASCIIAndFitsWidth(t *testing.T) {
	for _, width := range []int{0, 60, 80, 132, 200} {
		var b bytes.Buffer
		if err := (TextRenderer{Width: width}).WriteFullReport(&b, mustMerge(t, crashScenario(skewedClocks()).parts())); err != nil {
			t.Fatal(err)
		}
		limit := width
		if width == 0 {
			limit = 80
		}
		for line := range strings.Lines(b.String()) {
			line = strings.TrimSuffix(line, "\n")
			if len(line) > limit {
				t.Errorf("at width %d, a line has %d characters: %q", width, len(line), line)
			}
			for _, r := range line {
				if r < ' ' || r > '~' {
					t.Errorf("at width %d: %q is not plain text in %q", width, r, line)
				}
			}
		}
	}
}

func TestFullReport_ShowsClientRouting(t *testing.T) {
	w := crashScenario(skewedClocks())
	w.recordStep("db2", ClientRouteCheckStep("db3"), 200, 203, OutcomeOK,
		"10.77.0.10 answers with 02:00:0a:4d:00:0c, 0.1 ms; fd77::10 answers with 02:00:0a:4d:00:0c, 0.3 ms")
	w.recordStep("db2", ClientRouteCheckStep("w1"), 210, 220, OutcomeFailed, "nobody answers for 10.77.0.10\x1b")
	w.recordStep("db2", EndpointUpdateStep("app"), 220, 240, OutcomeOK, "")
	w.recordStep("db2", EndpointUpdateStep("proxy"), 230, 250, OutcomeOK, "2 attempts, it finds db2 UP")
	var b bytes.Buffer
	if err := (TextRenderer{}).WriteFullReport(&b, mustMerge(t, w.parts())); err != nil {
		t.Fatal(err)
	}
	want := "\nclient routing\n  seen-from db3: 10.77.0.10 answers with 02:00:0a:4d:00:0c, 0.1 ms; fd77::10\n                 answers with 02:00:0a:4d:00:0c, 0.3 ms\n  seen-from w1: failed: nobody answers for 10.77.0.10\n  endpoint proxy: 2 attempts, it finds db2 UP\n\n"

	if !strings.Contains(b.String(), want) {
		t.Errorf("the output does not contain:%s\n%s", want, b.String())
	}
}

func TestFullReport_HidesStepFailureThatRetryFixed(t *testing.T) {
	for name, tt := range map[string]struct {
		took, again float64
		shown       bool
	}{"at once": {1, 20, false}, "after a while": {30, 20, true}, "much later": {1, 5000, true}} {
		w := crashScenario(skewedClocks())
		w.recordStep("db1", StepApplyRelayLog, 3000, 3000+tt.took, OutcomeFailed, "the session is broken")
		w.recordStep("db1", StepApplyRelayLog, 3000+tt.took+tt.again, 3200+tt.took+tt.again, OutcomeOK, "")
		var b bytes.Buffer
		if err := (TextRenderer{}).WriteFullReport(&b, mustMerge(t, w.parts())); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(b.String(), "the session is broken") != tt.shown {
			t.Errorf("%s: failure shown = %t", name, !tt.shown)
		}
	}
}

func TestHistoryTable_MatchesGoldenFile(t *testing.T) {
	parts := append(crashScenario(skewedClocks()).parts(), partitionScenario(skewedClocks()).parts()...)
	var b bytes.Buffer
	if err := (TextRenderer{}).WriteHistoryTable(&b, GroupByPrimaryChange(parts)); err != nil {
		t.Fatal(err)
	}
	compareGolden(t, "list.txt", b.Bytes())
}

func TestWriteSVG_MatchesGolden(t *testing.T) {
	for name, w := range map[string]*fakeCluster{"crash": crashScenario(skewedClocks()), "partition": partitionScenario(skewedClocks())} {
		var b bytes.Buffer
		if err := WriteSVG(&b, mustMerge(t, w.parts())); err != nil {
			t.Fatal(err)
		}
		requireWellFormedSVG(t, b.Bytes())
		compareGolden(t, name+".svg", b.Bytes())
	}
}

func TestWriteSVG_EscapesUntrustedText(t *testing.T) {
	w := crashScenario(skewedClocks())
	w.recordStep("db2", Step("<script>"), 200, 201, OutcomeFailed, "</title>]]>&\x00\x1b\"'\xff")
	s := mustMerge(t, w.parts())
	s.Reason, s.Detail = cluster.Reason("<&>"), "\ufffe<b>"
	var b bytes.Buffer
	if err := WriteSVG(&b, s); err != nil {
		t.Fatal(err)
	}
	requireWellFormedSVG(t, b.Bytes())
	if strings.Contains(b.String(), "<script>") {
		t.Error("a step name was not escaped")
	}
}

// requireWellFormedSVG parses the whole document and requires exactly one svg element, at least one
// bar and no script.
func requireWellFormedSVG(t *testing.T, b []byte) {
	t.Helper()
	d := xml.NewDecoder(bytes.NewReader(b))
	elements := map[string]int{}
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("not well-formed: %v\n%s", err, b)
		}
		if e, ok := token.(xml.StartElement); ok {
			elements[e.Name.Local]++
		}
	}

	if elements["svg"] != 1 || elements["rect"] == 0 || elements["script"] != 0 {
		t.Errorf("unexpected SVG elements: %v", elements)
	}
}
