package lab

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseSysbench_ExtractsResultsFromOutput(t *testing.T) {
	const output = `Threads started!

baton-report 1.000000 50 90.000000
FATAL: mysql_drv_query() returned error 2013 (Lost connection to server during query)

baton-report 1.000000 0 0.000000

baton-reconnect

baton-report 1.000000 100 10.000000

baton-report 1.000000 200 20.000000

baton-report 1.000000 7 1`
	want := SysbenchResult{Seconds: 3, Transactions: 300, PerSecond: []int{0, 100, 200}, P95MS: 15, Reconnects: 1}
	if got := parseSysbench(output, 1); !reflect.DeepEqual(got, want) || got.TPS() != 100 {
		t.Errorf("got %+v and %f per second, want %+v and 100", got, got.TPS(), want)
	}
}

func TestCheckSysbench_ErrorExplainsHowToFixProblem(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if err := CheckSysbench(); err == nil || !strings.Contains(err.Error(), "scripts/setup.sh bench") {
		t.Errorf("got %v, want an error that names scripts/setup.sh", err)
	}
}
