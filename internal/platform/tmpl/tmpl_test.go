package tmpl

import "testing"

// Operators use these names in their own templates, so renaming one breaks their configuration.
func TestRender_SupportsAllDocumentedTemplateVariables(t *testing.T) {
	const server = `{{.Node}} {{.Address}} {{.Port}} {{.HostPort}}`
	template, err := Parse(`{{.Cluster}} {{.Epoch}} {{.Planned}} {{.Value}} {{json .Cluster}} {{secret}}`+
		`{{with .Primary}}; `+server+`{{end}}{{range .Replicas}}; `+server+`{{end}}`, "token")
	if err != nil {
		t.Fatal(err)
	}
	const want = `shop 7 false {} "shop" token; db1 10.77.0.11 3306 10.77.0.11:3306; ` +
		`db2 10.77.0.12 3306 10.77.0.12:3306; db3 10.77.0.13 3306 10.77.0.13:3306`
	if got, err := template.Render(sampleData()); err != nil || got != want {
		t.Errorf("got %q, error %v; want %q", got, err, want)
	}
}
