package sqlbase

import (
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/baton-db/baton/internal/core/cluster"
	"github.com/baton-db/baton/internal/db"
)

func TestRedactedErrors_KeepCodeAndVerdict(t *testing.T) {
	for _, tt := range []struct {
		redact  func(error) error
		err     *mysql.MySQLError
		verdict db.ProbeOutcome
	}{
		{redactInternalSQLError, &mysql.MySQLError{Number: 1062, SQLState: [5]byte([]byte("23000")), Message: "Duplicate entry 'private'"}, db.VerdictBadStatement},
		{redactInternalSQLError, &mysql.MySQLError{Number: 1470, Message: "String 'private' is too long for MASTER_PASSWORD"}, db.VerdictFailed},
		{redactUserSQLError, &mysql.MySQLError{Number: 1105, Message: "private: No space left on device"}, db.VerdictDiskFull},
	} {
		err := tt.redact(tt.err)
		if strings.Contains(err.Error(), "private") || ErrorCode(err) != tt.err.Number || ProbeOutcomeOf(err) != tt.verdict {
			t.Errorf("%v became %v with code %d and verdict %s", tt.err, err, ErrorCode(err), ProbeOutcomeOf(err))
		}
	}
}

func TestServerErrorText_ContainsNoRowValues(t *testing.T) {
	const message = "Could not execute Write_rows event on table app.t; Duplicate entry 'private' for key 'PRIMARY'"
	for _, text := range []string{
		Replica{Configured: true, SQLErrno: 1062, SQLError: message}.toReplicaFact(noNode, nil, false).Error,
		(&db.ApplierError{Code: 1062, Text: message}).Error(),
		db.ClientSession{Query: "UPDATE app.t SET v = 'private'"}.String(),
	} {
		if strings.Contains(text, "private") || !strings.Contains(text, "app.t") {
			t.Errorf("got %q, want the table and no value", text)
		}
	}
}

func noNode(string, int) (cluster.NodeName, bool) { return "", false }
