package drivers

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestThePicture(t *testing.T) {
	never := Cell{Driver: "pymysql", Way: "dns", Settings: ByDefault, Fault: "power"}
	never.add(Measurement{Away: 60100, Open: true})
	soon := Cell{Driver: "connector", Way: "connector", Settings: Advised, Fault: "power"}
	soon.add(Measurement{Away: 700})
	r := Result{Cells: []Cell{never, soon}}
	picture := Draw(r)
	if !bytes.Equal(picture, Draw(r)) {
		t.Error("the same result makes two pictures")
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
			t.Errorf("the picture does not have %q once: %s", want, all)
		}
	}
}
