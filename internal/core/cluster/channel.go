package cluster

import (
	"fmt"
	"strings"
)

// Channel is a replication channel (MariaDB: connection) from a server outside the cluster.
// It belongs to the operator: Baton never stops, resets or rewrites it.
type Channel struct {
	Name    string `json:"name,omitempty"` // empty: the default channel
	Source  string `json:"source"`         // host:port
	Running bool   `json:"running,omitempty"`
}

func (c Channel) String() string {
	if c.Name == "" {
		return "the default replication channel from " + c.Source
	}
	return fmt.Sprintf("replication channel %q from %s", c.Name, c.Source)
}

// BlocksReplica reports whether the channel is incompatible with the role of a replica. A running
// channel writes despite read_only, and a replica needs the default channel for the primary.
func (c Channel) BlocksReplica() bool { return c.Running || c.Name == "" }

// StopStatement returns the statement that stops the channel on a server of that flavor.
func (c Channel) StopStatement(flavor string) string {
	if flavor == "mysql" {
		return "STOP REPLICA FOR CHANNEL " + c.quotedName()
	}
	return "STOP SLAVE " + c.quotedName()
}

// ResetStatement returns the statement that removes the stopped channel.
func (c Channel) ResetStatement(flavor string) string {
	if flavor == "mysql" {
		return "RESET REPLICA ALL FOR CHANNEL " + c.quotedName()
	}
	return "RESET SLAVE " + c.quotedName() + " ALL"
}

// UnblockStatements returns the statements after which BlocksReplica is false.
func (c Channel) UnblockStatements(flavor string) string {
	if c.Name == "" {
		return c.StopStatement(flavor) + "; " + c.ResetStatement(flavor)
	}
	return c.StopStatement(flavor)
}

func (c Channel) quotedName() string {
	return "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(c.Name) + "'"
}

// OutsideDefaultChannel returns the default channel if it replicates from outside the cluster.
func (s ServerFact) OutsideDefaultChannel() (Channel, bool) {
	for _, c := range s.Channels {
		if c.Name == "" {
			return c, true
		}
	}
	return Channel{}, false
}
