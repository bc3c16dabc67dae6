package sim

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // most objects are short-lived; the default GC rate costs a third of the run time
	m.Run()
}
