package continuity

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
)

const (
	ownUUID   = "aaaaaaaa-0000-0000-0000-000000000001"
	otherUUID = "bbbbbbbb-0000-0000-0000-000000000002"
)

func mustParse(text string) gtid.Set {
	s, err := gtid.Parse(text)
	if err != nil {
		panic(err)
	}
	return s
}

type sampleEdit func(*GTIDStateSample)

func withPosition(logged, base string) sampleEdit {
	return func(s *GTIDStateSample) { s.Logged, s.Base = mustParse(logged), mustParse(base) }
}

func withOldestLog(number uint64, created uint32, before string) sampleEdit {
	return func(s *GTIDStateSample) { s.Oldest = BinlogFile{number, created, mustParse(before)} }
}

func restartServer(s *GTIDStateSample) { s.Incarnation, s.Writable = "second", false }
func restoreDataDir(s *GTIDStateSample) {
	s.Incarnation, s.DataDirID, s.Writable = "second", "other data", false
}
func makeFilesUnreadable(s *GTIDStateSample) { s.Oldest, s.DataDirID = BinlogFile{}, "" }
func stopApplier(s *GTIDStateSample)         { s.Applying = false }
func addChannel(s *GTIDStateSample)          { s.HasChannel = true }

func TestGTIDHistoryState_DetectsGTIDHistoryChanges(t *testing.T) {
	primary := GTIDStateSample{Incarnation: "first", DataDirID: "data", Writable: true, Logged: mustParse("0-1-100"),
		Oldest: BinlogFile{Number: 1, Created: 10}}
	replica := primary
	replica.Writable, replica.HasChannel, replica.Applying, replica.Base = false, true, true, mustParse("0-1-100")
	mysql, mysqlReplica := primary, replica
	mysql.UUID, mysql.Logged = ownUUID, mustParse(ownUUID+":1-100")
	mysqlReplica.UUID, mysqlReplica.Logged, mysqlReplica.Base = otherUUID, mysql.Logged, gtid.Set{}
	newLog := withOldestLog(1, 20, "")

	for name, tt := range map[string]struct {
		first  GTIDStateSample
		steps  [][]sampleEdit // each step modifies the previous sample
		change string
		stray  string
	}{
		"writes":                     {primary, [][]sampleEdit{{withPosition("0-1-200", "")}}, "", ""},
		"purge":                      {primary, [][]sampleEdit{{withPosition("0-1-200", ""), withOldestLog(3, 20, "0-1-150")}}, "", ""},
		"reset":                      {primary, [][]sampleEdit{{withPosition("", ""), newLog}, {withPosition("0-1-500", "")}}, "RESET MASTER", ""},
		"reset, old position passed": {primary, [][]sampleEdit{{withPosition("0-1-500", ""), newLog}}, "after 0-1-100", ""},
		"reset to a later file":      {primary, [][]sampleEdit{{withPosition("0-1-1", ""), withOldestLog(9, 20, "")}}, "reset", ""},
		"reset, files unreadable":    {primary, [][]sampleEdit{{makeFilesUnreadable}, {withPosition("0-1-1", "")}}, "reset", ""},
		"reset, then a crash":        {primary, [][]sampleEdit{{restartServer, withPosition("0-1-500", ""), newLog}}, "reset", ""},
		"reset survives a restart":   {primary, [][]sampleEdit{{withPosition("", ""), newLog}, {restartServer}}, "reset", ""},
		"reset, state set again":     {primary, [][]sampleEdit{{withOldestLog(1, 20, "0-1-100")}}, "", ""},
		"reset of a former replica": {replica, [][]sampleEdit{{func(s *GTIDStateSample) { s.Writable, s.HasChannel = true, false }},
			{withPosition("0-2-1", "0-1-100"), newLog}}, "reset", "0-1-100"},
		"crash recovery shortens the log": {primary, [][]sampleEdit{{restartServer, withPosition("0-1-90", "")}}, "", ""},
		"data directory restored":         {primary, [][]sampleEdit{{withPosition("", ""), newLog}, {restoreDataDir, withPosition("", "0-1-50")}}, "", ""},
		"domain deleted":                  {primary, [][]sampleEdit{{withPosition("0-1-100,7-1-5", "")}, {withPosition("0-1-101", "")}}, "", ""},

		"gtid_slave_pos set":            {primary, [][]sampleEdit{{withPosition("0-1-5001", "0-7-5000")}}, "", "0-7-5000"},
		"gtid_slave_pos set back":       {primary, [][]sampleEdit{{withPosition("0-1-5001", "0-7-5000")}, {withPosition("0-1-5002", "0-1-5001")}}, "", ""},
		"gtid_slave_pos of a channel":   {primary, [][]sampleEdit{{addChannel, withPosition("0-1-100", "5-7-5000")}}, "", ""},
		"gtid_purged set":               {mysql, [][]sampleEdit{{withPosition(ownUUID+":1-100,"+otherUUID+":1-9", otherUUID+":1-9")}}, "gtid_purged", ""},
		"MySQL logs removed while down": {mysql, [][]sampleEdit{{restartServer, withPosition(ownUUID+":1-100", ownUUID+":1-100"), newLog}}, "", ""},
		"MySQL written and purged":      {mysql, [][]sampleEdit{{withPosition(ownUUID+":1-200", ownUUID+":1-150"), withOldestLog(2, 20, ownUUID+":1-150")}}, "", ""},
		"MySQL reset, position passed":  {mysql, [][]sampleEdit{{withPosition(ownUUID+":1-500", ""), newLog}}, "RESET BINARY LOGS", ""},
		"MariaDB replica reset":         {replica, [][]sampleEdit{{withPosition("", "0-1-100"), newLog}}, "", ""},
		"reset hides errant writes":     {replica, [][]sampleEdit{{withPosition("0-1-100,0-3-101", "0-1-100")}, {withPosition("", "0-1-100"), newLog}}, "reset", ""},
		"MariaDB replica lost position": {replica, [][]sampleEdit{{stopApplier, withPosition("", ""), newLog}}, "reset", ""},
		"MariaDB replica from a dump":   {replica, [][]sampleEdit{{stopApplier, withPosition("", ""), newLog}, {withPosition("", "0-1-80")}}, "", ""},
		"MySQL replica reset":           {mysqlReplica, [][]sampleEdit{{withPosition("", ""), newLog}, {withPosition(ownUUID+":101-105", "")}}, "reset", ""},
		"MySQL replica from a dump":     {mysqlReplica, [][]sampleEdit{{withPosition("", ""), newLog}, {withPosition(ownUUID+":1-80", ownUUID+":1-80")}}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			sample := tt.first
			state := GTIDHistoryState{}.WithSample(sample, "id")
			for _, edits := range tt.steps {
				for _, e := range edits {
					e(&sample)
				}
				state = state.WithSample(sample, "id")
			}
			if got := state.Change.What; (got == "") != (tt.change == "") || !strings.Contains(got, tt.change) {
				t.Errorf("change is %q, want %q", got, tt.change)
			}
			if got := state.StrayPosition.String(); got != tt.stray {
				t.Errorf("stray position is %q, want %q", got, tt.stray)
			}
		})
	}
}
