package continuity

import (
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/core/gtid"
)

const (
	own   = "aaaaaaaa-0000-0000-0000-000000000001"
	other = "bbbbbbbb-0000-0000-0000-000000000002"
)

func set(text string) gtid.Set {
	s, err := gtid.Parse(text)
	if err != nil {
		panic(err)
	}
	return s
}

type edit func(*Sample)

func at(logged, base string) edit {
	return func(s *Sample) { s.Logged, s.Base = set(logged), set(base) }
}

func oldest(number uint64, created uint32, before string) edit {
	return func(s *Sample) { s.Oldest = LogFile{number, created, set(before)} }
}

func restarted(s *Sample)  { s.Start, s.Writable = "second", false }
func restored(s *Sample)   { s.Start, s.Data, s.Writable = "second", "other data", false }
func unreadable(s *Sample) { s.Oldest, s.Data = LogFile{}, "" }
func stopped(s *Sample)    { s.Applying = false }
func channel(s *Sample)    { s.HasChannel = true }

func TestNext(t *testing.T) {
	primary := Sample{Start: "first", Data: "data", Writable: true, Logged: set("0-1-100"),
		Oldest: LogFile{Number: 1, Created: 10}}
	replica := primary
	replica.Writable, replica.HasChannel, replica.Applying, replica.Base = false, true, true, set("0-1-100")
	mysql, mysqlReplica := primary, replica
	mysql.UUID, mysql.Logged = own, set(own+":1-100")
	mysqlReplica.UUID, mysqlReplica.Logged, mysqlReplica.Base = other, mysql.Logged, gtid.Set{}
	newLog := oldest(1, 20, "")

	for name, tt := range map[string]struct {
		first  Sample
		steps  [][]edit // each is applied to the sample before
		change string
		stray  string
	}{
		"writes":                     {primary, [][]edit{{at("0-1-200", "")}}, "", ""},
		"purge":                      {primary, [][]edit{{at("0-1-200", ""), oldest(3, 20, "0-1-150")}}, "", ""},
		"reset":                      {primary, [][]edit{{at("", ""), newLog}, {at("0-1-500", "")}}, "RESET MASTER", ""},
		"reset, old position passed": {primary, [][]edit{{at("0-1-500", ""), newLog}}, "after 0-1-100", ""},
		"reset to a later file":      {primary, [][]edit{{at("0-1-1", ""), oldest(9, 20, "")}}, "reset", ""},
		"reset, files unreadable":    {primary, [][]edit{{unreadable}, {at("0-1-1", "")}}, "reset", ""},
		"reset, then a crash":        {primary, [][]edit{{restarted, at("0-1-500", ""), newLog}}, "reset", ""},
		"reset survives a restart":   {primary, [][]edit{{at("", ""), newLog}, {restarted}}, "reset", ""},
		"reset, state set again":     {primary, [][]edit{{oldest(1, 20, "0-1-100")}}, "", ""},
		"reset of a former replica": {replica, [][]edit{{func(s *Sample) { s.Writable, s.HasChannel = true, false }},
			{at("0-2-1", "0-1-100"), newLog}}, "reset", "0-1-100"},
		"crash recovery shortens the log": {primary, [][]edit{{restarted, at("0-1-90", "")}}, "", ""},
		"data directory restored":         {primary, [][]edit{{at("", ""), newLog}, {restored, at("", "0-1-50")}}, "", ""},
		"domain deleted":                  {primary, [][]edit{{at("0-1-100,7-1-5", "")}, {at("0-1-101", "")}}, "", ""},

		"gtid_slave_pos set":            {primary, [][]edit{{at("0-1-5001", "0-7-5000")}}, "", "0-7-5000"},
		"gtid_slave_pos set back":       {primary, [][]edit{{at("0-1-5001", "0-7-5000")}, {at("0-1-5002", "0-1-5001")}}, "", ""},
		"gtid_slave_pos of a channel":   {primary, [][]edit{{channel, at("0-1-100", "5-7-5000")}}, "", ""},
		"gtid_purged set":               {mysql, [][]edit{{at(own+":1-100,"+other+":1-9", other+":1-9")}}, "gtid_purged", ""},
		"MySQL logs removed while down": {mysql, [][]edit{{restarted, at(own+":1-100", own+":1-100"), newLog}}, "", ""},
		"MySQL written and purged":      {mysql, [][]edit{{at(own+":1-200", own+":1-150"), oldest(2, 20, own+":1-150")}}, "", ""},
		"MySQL reset, position passed":  {mysql, [][]edit{{at(own+":1-500", ""), newLog}}, "RESET BINARY LOGS", ""},
		"MariaDB replica reset":         {replica, [][]edit{{at("", "0-1-100"), newLog}}, "", ""},
		"reset hides errant writes":     {replica, [][]edit{{at("0-1-100,0-3-101", "0-1-100")}, {at("", "0-1-100"), newLog}}, "reset", ""},
		"MariaDB replica lost position": {replica, [][]edit{{stopped, at("", ""), newLog}}, "reset", ""},
		"MariaDB replica from a dump":   {replica, [][]edit{{stopped, at("", ""), newLog}, {at("", "0-1-80")}}, "", ""},
		"MySQL replica reset":           {mysqlReplica, [][]edit{{at("", ""), newLog}, {at(own+":101-105", "")}}, "reset", ""},
		"MySQL replica from a dump":     {mysqlReplica, [][]edit{{at("", ""), newLog}, {at(own+":1-80", own+":1-80")}}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			sample := tt.first
			state := State{}.Next(sample, "id")
			for _, edits := range tt.steps {
				for _, e := range edits {
					e(&sample)
				}
				state = state.Next(sample, "id")
			}
			if got := state.Change.What; (got == "") != (tt.change == "") || !strings.Contains(got, tt.change) {
				t.Errorf("change is %q, want %q", got, tt.change)
			}
			if got := state.Stray.String(); got != tt.stray {
				t.Errorf("stray position is %q, want %q", got, tt.stray)
			}
		})
	}
}
