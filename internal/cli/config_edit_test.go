package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/baton-db/baton/internal/api"
	"github.com/baton-db/baton/internal/api/apitest"
	"github.com/baton-db/baton/internal/platform/testsuite"
)

func TestEditSettings_ErrorLineNumbersMatchTextInEditor(t *testing.T) {
	got := editorComments(3, "nothing was changed:\n  db2: new settings:1: timing.leese: there is no such key")
	const want = `#: nothing was changed:
#:   db2: line 5: timing.leese: there is no such key
#: 
#: Fix the error and save, or exit without saving to keep your text in a file.
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if left := stripEditorComments(got + "# mine\nleese: 1\n"); left != "# mine\nleese: 1\n" {
		t.Errorf("text without the notes is %q", left)
	}
}

func TestEditSettings_ReopensEditorAfterError(t *testing.T) {
	dir := testsuite.ShortTempDir(t)
	c := apitest.Start(t, filepath.Join(dir, "s"), apitest.HealthyCluster())
	editor := filepath.Join(dir, "editor")
	script := "#!/bin/sh\nif grep -q wrong \"$1\"; then cp \"$1\" " + dir + "/again; sed -i 's/lease: wrong/lease: 4s/' \"$1\"\n" +
		"else sed -i 's/lease: 2s/lease: wrong/' \"$1\"; fi\n"
	if err := os.WriteFile(editor, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("VISUAL", editor)
	t.Setenv("TMPDIR", dir)

	var out bytes.Buffer
	e := &Env{interactive: true, in: strings.NewReader(""), Out: &out, Err: &out}
	client := api.NewClient(c.Socket)
	defer client.Close()
	if err := e.editSettings(t.Context(), client, settingsChangeFlags{timeout: time.Minute}); err != nil {
		t.Fatal(err)
	}
	again, err := os.ReadFile(filepath.Join(dir, "again"))
	if err != nil || !strings.HasPrefix(string(again), "#: nothing was changed:\n#:   db2: line 7: wrong\n") ||
		!strings.HasSuffix(string(again), "# of the shop\ntiming:\n  lease: wrong\n") {
		t.Errorf("the editor opened again with %v\n%s", err, again)
	}
	now, err := c.CurrentSettings(t.Context())
	if err != nil || now.Version != 1 || now.Text != "# of the shop\ntiming:\n  lease: 4s\n" {
		t.Errorf("the settings are %+v, %v", now, err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "baton-settings-*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
