// Package workload defines the JSON that the lab tests exchange with test/client/application,
// a program that writes through the Go connector. The tests cannot import that program, because
// it belongs to another module.
package workload

import (
	"strings"
	"time"
)

// Config is the program's only argument.
type Config struct {
	DSN   string   `json:"dsn"`
	Hosts []string `json:"hosts"` // of the agents
	Port  int      `json:"port"`
	// Mixed selects the workload that fills Report.Operations instead of Once and Often.
	Mixed bool `json:"mixed"`
}

// Report is what the program prints when its standard input ends.
type Report struct {
	Once   []int64  `json:"once"`   // rows written in transactions inside Retry
	Unsure []int64  `json:"unsure"` // rows of such transactions whose commit got no response
	Often  []int64  `json:"often"`  // rows written by idempotent statements
	Errors []string `json:"errors"` // unexpected ones
	Acks   []Ack    `json:"acks"`   // the first of each primary, in order
	Events []string `json:"events"`

	Operations []Operation `json:"operations"`
}

// Ack is an acknowledged write.
type Ack struct {
	Server int       `json:"server"`
	At     time.Time `json:"at"`
}

// Parts is the number of rows that an Operation writes: (ID, 0) to (ID, Parts-1) in the table parts.
const Parts = 20

// Filler goes between two rows of a procedure or script. It makes the request outlast the drain of
// a switchover, and attempts a write every millisecond, so that error 1290 reaches the client before
// the connection is closed.
var Filler = strings.Repeat("DO SLEEP(0.001); DELETE FROM parts WHERE FALSE; ", 10)

// Operation is one unit of work of the mixed workload, and its result as the application saw it.
type Operation struct {
	ID           int64  `json:"id"`
	Kind         string `json:"kind"`
	Atomic       bool   `json:"atomic"`      // it commits at most once
	RolledBack   bool   `json:"rolled_back"` // the application never commits it
	Error        string `json:"error"`
	MayHaveActed bool   `json:"may_have_acted"`
}
