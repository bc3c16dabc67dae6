package generate

import (
	"fmt"

	"github.com/baton-db/baton/internal/config"
)

// webUIListenValue returns the value of http.listen for --ui. The agent listens on all addresses,
// because it cannot listen on a VIP directly: the host has the VIP only while the node is the
// primary.
func (o Options) webUIListenValue() string { return fmt.Sprintf(`["0.0.0.0:%d"]`, 7482+10*o.Instance) }

// enableWebUIInExistingConfig adds http.listen to an existing configuration that has no listener.
func (o *Options) enableWebUIInExistingConfig() config.Findings {
	existing, _ := config.Parse("baton.yaml", o.Existing.Text)
	if !o.WebUI || existing == nil || len(existing.HTTP.Listen) > 0 {
		return nil
	}
	text, err := config.SetSharedKey(string(o.Existing.Text), "http.listen", o.webUIListenValue())
	if err != nil {
		return config.Findings{{Key: "--ui", Problem: err.Error(), Remedy: "set http.listen in the file instead", Severity: config.Error}}
	}
	o.Existing.Text = []byte(text)
	return nil
}
