package drivers

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestRenderSVG_DrawsChartOfDriverResults(t *testing.T) {
	never := ResultCell{Driver: "pymysql", AccessMethod: "dns", Settings: DefaultSettings, Fault: "power"}
	never.add(Measurement{OutageMS: 60100, Ongoing: true})
	soon := ResultCell{Driver: "connector", AccessMethod: "connector", Settings: AdvisedSettings, Fault: "power"}
	soon.add(Measurement{OutageMS: 700})
	r := Result{Cells: []ResultCell{never, soon}}
	picture := RenderSVG(r)
	if !bytes.Equal(picture, RenderSVG(r)) {
		t.Error("the same result produced two different charts")
	}

	d := xml.NewDecoder(bytes.NewReader(picture))
	var texts []string
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if text, is := token.(xml.CharData); is {
			texts = append(texts, strings.TrimSpace(string(text)))
		}
	}
	all := strings.Join(texts, "|")
	for _, want := range []string{"|PyMySQL|", "|> 60|", "|Baton's connector for Go|", "|0.7|"} {
		if strings.Count(all, want) != 1 {
			t.Errorf("the chart must contain %q exactly once: %s", want, all)
		}
	}
}
