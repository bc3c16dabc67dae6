package drivers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestClientJournal_ReadsOutputAppendedToLogFile(t *testing.T) {
	j := journal{file: filepath.Join(t.TempDir(), "log")}
	if err := j.read(); err != nil {
		t.Fatalf("read failed before the log file exists: %v", err)
	}
	grow := func(text string) {
		t.Helper()
		f, err := os.OpenFile(j.file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err == nil {
			_, err = f.WriteString(text)
		}
		if err == nil {
			err = f.Close()
		}
		if err == nil {
			err = j.read()
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	of := workerID{3, 1}
	grow("WARNING: something\n" + `{"client":3,"worker":1,"n":1,"start":1000.5,"end":1001.5,"ok":true}` + "\n" + `{"client":3,"wor`)
	if got := j.attempts[of]; len(got) != 1 || got[0].end-got[0].start != ms(1) || !hasWrittenSince(got, ms(1000)) || hasWrittenSince(got, ms(1001)) {
		t.Errorf("unexpected attempts after the first line: %+v", got)
	}
	grow(`ker":1,"n":2,"start":1100,"end":1101,"ok":false,"stage":"borrow","code":2003,"text":"no"}` + "\n")
	got := j.attempts[of]
	if len(got) != 2 || got[1].writeFailure == nil || got[1].writeFailure.code != 2003 || !got[1].writeFailure.whileConnecting || hasWrittenSince(got, 0) {
		t.Errorf("unexpected attempts after the second line: %+v", got)
	}
	if !strings.Contains(j.otherOutput, "something") {
		t.Errorf("the non-JSON output was not kept: %q", j.otherOutput)
	}
}
