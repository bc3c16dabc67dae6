package template_test

import (
	"errors"
	"os"
	"testing"
)

// simulateCrash leaves all files as they were while the check command was running for new content.
func (w *fixture) simulateCrash(t *testing.T) {
	t.Helper()
	good := w.o.CheckCommand
	w.o.CheckCommand = w.script("dies", `cp -a "`+w.dir+`/." "`+w.dir+`.then"; exit 1`)
	if err := w.open(t).Set(t.Context(), db2Target()); err == nil {
		t.Fatal("the check did not fail")
	}
	then := w.dir + ".then"
	t.Cleanup(func() { os.RemoveAll(then) })
	err := errors.Join(os.RemoveAll(w.dir), os.Rename(then, w.dir))
	if err != nil {
		t.Fatal(err)
	}
	w.o.CheckCommand = good
}

func TestSet_RestoresBackupAfterCrash(t *testing.T) {
	w := newFixture(t)
	if err := w.open(t).Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	good := w.o.Text
	w.o.Text = "bad\n"
	w.simulateCrash(t)
	if got := w.read(t, "primary.conf"); got != "bad\n" {
		t.Fatalf("file content after the crash: %s", got)
	}
	for range 2 {
		if err := w.open(t).Set(t.Context(), db2Target()); err == nil {
			t.Fatal("the invalid file was not rejected")
		}
		if got := w.read(t, "primary.conf"); got != db1Content {
			t.Fatalf("restored content: %q", got)
		}
	}

	w.o.Text = good
	if err := w.open(t).Set(t.Context(), db1Target()); err != nil || w.read(t, "primary.conf") != db1Content {
		t.Errorf("%v: %s", err, w.read(t, "primary.conf"))
	}
}

func TestSet_KeepsManualEditMadeAfterCrash(t *testing.T) {
	w := newFixture(t)
	if err := w.open(t).Set(t.Context(), db1Target()); err != nil {
		t.Fatal(err)
	}
	w.o.Text = "bad\n"
	w.simulateCrash(t)
	const own = "primary 10.77.0.99:3306\n"
	if err := os.WriteFile(w.o.File, []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := w.open(t).Set(t.Context(), db2Target()); err == nil || w.read(t, "primary.conf") != own {
		t.Errorf("%v: %s", err, w.read(t, "primary.conf"))
	}
}

func TestSet_RemovesInvalidFileAfterCrashIfNoBackupExists(t *testing.T) {
	w := newFixture(t)
	w.o.Text = "bad\n"
	w.simulateCrash(t)
	if err := w.open(t).Set(t.Context(), db2Target()); err == nil {
		t.Error("the invalid file was not rejected")
	}
	if _, err := os.Stat(w.o.File); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the rejected file still exists: %v", err)
	}
}
