package runcmd

import (
	"strings"
	"testing"
	"time"
)

func TestRun_RedactsContextSecretsFromOutput(t *testing.T) {
	ctx := WithSecrets(t.Context(), func() []string { return []string{"hunter2"} })
	for name, output := range map[string]string{
		"known secret":       "hunter2",
		"cut at the limit":   strings.Repeat("x", maxExcerptBytes-5) + "hunter2 and more",
		"credentials in URL": "curl https://app:hunter3@example.com/",
	} {
		_, err := Command{Args: []string{"sh", "-c", "cat; exit 1"}, Input: []byte(output), Timeout: time.Minute}.Run(ctx)
		if err == nil || strings.Contains(err.Error(), "hunt") || !strings.Contains(err.Error(), "(secr") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
