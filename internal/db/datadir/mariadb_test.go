package datadir

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/db/dbtest"
)

// TestServer_StartsFromCopyAfterPreparedTransactionsAreRolledBack checks that a server starts from
// a copy with prepared transactions. Every copy of a parallel replica has some, and does not
// include the binary log that decides their outcome.
func TestServer_StartsFromCopyAfterPreparedTransactionsAreRolledBack(t *testing.T) {
	s := dbtest.Start(t, dbtest.Options{})
	s.Exec(t, "SET GLOBAL read_only = OFF", "GRANT ALL ON *.* TO writer@'%' IDENTIFIED BY 'of-the-writer'", "CREATE DATABASE shop",
		"CREATE TABLE shop.t (id INT PRIMARY KEY) ENGINE=InnoDB", "INSERT INTO shop.t VALUES (1)",
		"SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC", "SET GLOBAL rpl_semi_sync_master_timeout = 3600000",
		"SET GLOBAL rpl_semi_sync_master_wait_no_slave = ON", "SET GLOBAL rpl_semi_sync_master_enabled = ON")
	writer, ended := s.Client(t, "writer", "of-the-writer"), make(chan struct{})
	go func() { // this transaction stays prepared and waits forever
		defer close(ended)
		_, _ = writer.ExecContext(t.Context(), "INSERT INTO shop.t VALUES (2)")
	}()
	s.WaitForValue(t, "1", "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Rpl_semi_sync_master_wait_sessions'")
	s.Kill(t)
	<-ended

	dir := filepath.Join(s.Dir, "data")
	logs, _ := filepath.Glob(filepath.Join(dir, "bin.*"))
	for _, log := range logs {
		if err := os.Remove(log); err != nil {
			t.Fatal(err)
		}
	}
	options, err := os.ReadFile(filepath.Join(s.Dir, "my.cnf"))
	if err != nil {
		t.Fatal(err)
	}
	innodb := regexp.MustCompile(`(?m)^innodb.*$`).FindAllString(string(options), -1) // the options that mariadb-backup would record
	if err := os.WriteFile(filepath.Join(dir, "backup-my.cnf"), []byte("[mysqld]\n"+strings.Join(innodb, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	tool := BackupTool{Server: s.ToolPath("mariadbd")}
	if err := tool.rollBackPreparedTransactions(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	s.StartProcess(t)
	if got := s.QueryValue(t, "SELECT GROUP_CONCAT(id) FROM shop.t"); got != "1" {
		t.Errorf("the table has rows %s, want only row 1", strings.ReplaceAll(got, ",", " and "))
	}
}
