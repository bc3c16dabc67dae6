package chaos

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/test/lab"
	"github.com/baton-db/baton/test/lab/chaos/check"
)

const queryTimeout = 20 * time.Second

type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// queryRows returns the rows of a query as text.
func queryRows(ctx context.Context, db querier, query string) (all [][]string, err error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", query, err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	for err == nil && rows.Next() {
		row, into := make([]string, len(columns)), make([]any, len(columns))
		for i := range into {
			into[i] = new(sql.NullString)
		}
		err = rows.Scan(into...)
		for i, value := range into {
			row[i] = value.(*sql.NullString).String
		}
		all = append(all, row)
	}
	return all, errors.Join(err, rows.Err())
}

// observeServer reads the state of a server with SQL.
func observeServer(ctx context.Context, l *lab.Lab, node string) (s check.Server) {
	db := l.Servers.OpenWithTimeout(node, queryTimeout)
	defer db.Close()
	readOnly, readOnlyErr := queryRows(ctx, db, "SELECT @@read_only")
	semiSync, semiSyncErr := queryRows(ctx, db, "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync________status'") // master or source
	channels, channelsErr := queryRows(ctx, db, l.Replication.StatusStatement())
	if errors.Join(readOnlyErr, semiSyncErr, channelsErr) != nil {
		return s
	}
	s.IsUp, s.IsWritable = true, readOnly[0][0] == "0" || readOnly[0][0] == "OFF"
	s.WaitsForReplica = len(semiSync) > 0 && semiSync[0][1] == "ON"
	// The names of the columns differ between versions, but their order does not.
	const hostToReceiver, hostToApplier = 9, 10
	for _, row := range channels {
		for _, source := range l.DataNodes() {
			host := slices.Index(row, l.HostAddress(source))
			if host >= 0 && row[host+hostToReceiver] == "Yes" && row[host+hostToApplier] == "Yes" {
				s.Source = source
			}
		}
	}
	return s
}

const columnsQuery = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'app' ORDER BY ordinal_position"

func readChecksums(ctx context.Context, l *lab.Lab, node string, omittedUsers []string) (check.Checksums, error) {
	db := l.Servers.OpenWithTimeout(node, queryTimeout)
	defer db.Close()
	columns, err := queryRows(ctx, db, columnsQuery)
	if err != nil {
		return nil, err
	}
	sums := check.Checksums{}
	for _, c := range columns {
		sums[c[0]] += ", IFNULL(CAST(`" + c[1] + "` AS BINARY), 'NULL')"
	}
	for table, values := range sums {
		sum, err := queryRows(ctx, db, "SELECT COUNT(*), SUM(CRC32(CONCAT_WS('|'"+values+"))) FROM app.`"+table+"`")
		if err != nil {
			return nil, err
		}
		sums[table] += fmt.Sprint(sum)
	}
	users, err := queryRows(ctx, db, usersQuery)
	sums["mysql.user"] = fmt.Sprint(slices.DeleteFunc(users, func(row []string) bool { return slices.Contains(omittedUsers, row[0]) }))
	return sums, err
}

// readData reads the clients' data from one snapshot.
func readData(ctx context.Context, l *lab.Lab, node string) (check.Data, error) {
	db := l.Servers.OpenWithTimeout(node, queryTimeout)
	defer db.Close()
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
	if err != nil {
		return check.Data{}, err
	}
	defer tx.Rollback() //nolint:errcheck // the transaction only reads
	forEach := func(query string, do func(row []string)) {
		rows, queryErr := queryRows(ctx, tx, query)
		err = errors.Join(err, queryErr)
		for _, row := range rows {
			do(row)
		}
	}
	number := func(text string) int64 {
		n, parseErr := strconv.ParseInt(text, 10, 64)
		err = cmp.Or(err, parseErr)
		return n
	}
	d := check.Data{Committed: map[int64]bool{}, Balances: map[int64]int64{}, Items: map[int64]int64{}, Users: map[int64]int64{}}
	forEach("SELECT id FROM app.ledger", func(row []string) { d.Committed[number(row[0])] = true })
	forEach("SELECT id, amount FROM app.accounts", func(row []string) { d.Balances[number(row[0])] = number(row[1]) })
	forEach("SELECT id, amount FROM app.items", func(row []string) { d.Items[number(row[0])] = number(row[1]) })
	forEach(usersQuery, func(row []string) { d.Users[number(row[0])] = number(row[1]) })
	forEach(columnsQuery, func(row []string) {
		if id, isDDL := strings.CutPrefix(row[1], ddlColumnPrefix); isDDL {
			d.Committed[number(id)] = true
		}
	})
	return d, err
}
