package cluster

import (
	"fmt"
	"strings"
)

// Channel is a replication channel (MariaDB calls it a connection) whose source is a server outside
// the cluster. The operator manages the channel: Baton never stops, resets or reconfigures it.
type Channel struct {
	Name    string `json:"name,omitempty"` // channel name; empty for the default channel
	Source  string `json:"source"`         // host:port of the source server
	Running bool   `json:"running,omitempty"`
}

func (c Channel) String() string {
	if c.Name == "" {
		return "the default replication channel from " + c.Source
	}
	return fmt.Sprintf("replication channel %q from %s", c.Name, c.Source)
}

// PreventsBecomingReplica reports whether this external replication channel prevents the server from
// becoming a replica in the cluster. A running channel prevents it, because the channel writes
// despite read_only. So does the default channel even when stopped, because a replica needs that
// channel to replicate from the primary.
func (c Channel) PreventsBecomingReplica() bool { return c.Running || c.Name == "" }

// StopStatement returns the SQL statement that stops the channel. flavor selects the syntax: MySQL
// for "mysql", and otherwise MariaDB.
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

// StatementsToAllowReplicaRole returns the SQL statements that stop or remove the channel, so that
// the server can become a replica.
func (c Channel) StatementsToAllowReplicaRole(flavor string) string {
	if c.Name == "" {
		return c.StopStatement(flavor) + "; " + c.ResetStatement(flavor)
	}
	return c.StopStatement(flavor)
}

func (c Channel) quotedName() string {
	return "'" + strings.NewReplacer(`'`, `''`, `\`, `\\`).Replace(c.Name) + "'"
}

// ExternalDefaultChannel returns the default replication channel if it replicates from outside the
// cluster.
func (s ServerFact) ExternalDefaultChannel() (Channel, bool) {
	for _, c := range s.Channels {
		if c.Name == "" {
			return c, true
		}
	}
	return Channel{}, false
}
