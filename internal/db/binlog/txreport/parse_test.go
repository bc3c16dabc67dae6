package txreport

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/baton-db/baton/internal/core/flavor"
	"github.com/baton-db/baton/internal/db/binlog"
)

// parseToStrings parses decoder output and returns one string per item.
func parseToStrings(flavor, text string) (items []string) {
	p := &parser{lines: newLineReader(strings.NewReader(text)), flavor: flavor, isTransactionWanted: func() bool { return true }}
	p.visitItem = func(item any) error {
		text := strings.TrimPrefix(fmt.Sprintf("%T %+v", item, item), "txreport.")
		if b, ok := item.(gtidItem); ok {
			text = fmt.Sprintf("begin %s %s %d", b.id, formatRFC3339(b.loggedAt), b.pos)
		}
		if r, ok := item.(rowChange); ok {
			text = fmt.Sprintf("%s %s.%s", r.op, r.database, r.table)
			for _, c := range append(r.before, r.after...) {
				text += fmt.Sprintf(" @%d=%s", c.Column, displayValue(c.Value, nil))
			}
		}
		items = append(items, text)
		return nil
	}
	if err := p.parse(); err != nil {
		items = append(items, "ERROR "+err.Error())
	}
	return items
}

const mariadbText = `# A comment from the decoder
/*!50530 SET @@SESSION.PSEUDO_SLAVE_MODE=1*/;
DELIMITER /*!*/;
# at 4
#231121  9:05:03 server id 1  end_log_pos 256 CRC32 0x0bb0ea9c 	Start: binlog v 4, server v 10.11.6-MariaDB-log created 231121  9:05:03
BINLOG '
AAAAAA8BAAAAGwAAAAAAAAAAAAQAAAAAAAAA
'/*!*/;
# at 256
#231121  9:05:03 server id 1  end_log_pos 299 CRC32 0x0bb0ea9c 	Gtid list [0-1-100,
# 0-2-57]
# at 343
#231121 19:05:04 server id 1  end_log_pos 385 CRC32 0xdd21f3c9 	GTID 0-1-101 trans
/*!100001 SET @@session.gtid_seq_no=101*//*!*/;
START TRANSACTION
/*!*/;
# at 385
#Q> UPDATE orders SET note='### INSERT INTO evil'
#231121 19:05:04 server id 1  end_log_pos 500 CRC32 0xd9c5a4ff 	Table_map: ` + "`shop`.`or``ders`" + ` mapped to number 18
# at 500
#231121 19:05:04 server id 1  end_log_pos 600 CRC32 0xd9c5a4ff 	Update_rows: table id 18 flags: STMT_END_F
BINLOG '
AAAAABMBAAAAMQAAAAAAAAAAABIAAAAAAAEABHNob3AAB29yYGRlcnMAAgMPAlAAAg==
AAAAABgBAAAAPAAAAAAAAAAAABIAAAAAAAEAAgMDABEAAAATaXQncyAKIFx4MGEgLyogeCAqLwIR
AAAA
'/*!*/;
# Number of rows: 1
# at 600
#231121 19:05:04 server id 1  end_log_pos 631 CRC32 0x3d0fa5b7 	Xid = 20
COMMIT/*!*/;
# at 631
#231121 19:05:05 server id 1  end_log_pos 700 CRC32 0x3d0fa5b7 	GTID 0-1-102 ddl
# at 700
#231121 19:05:05 server id 1  end_log_pos 800 CRC32 0x3d0fa5b7 	Query	thread_id=5	exec_time=0	error_code=0	xid=0
use ` + "`shop`" + `/*!*/;
SET TIMESTAMP=1700593505/*!*/;
CREATE TABLE t (
# at 4
### INSERT INTO ` + "`a`.`b`" + `
)
/*!*/;
DELIMITER ;
# End of log file
`

func TestParser_ParsesMariaDBBinlogOutput(t *testing.T) {
	want := []string{
		"previousGTIDsItem {gtids:0-1-100, 0-2-57}",
		"begin 0-1-101 2023-11-21T19:05:04Z 343",
		"beginItem {}",
		"update shop.or`ders" + ` @1=17 @2='it\'s \n \\x0a /* x */' @1=17 @2=NULL`,
		"commitItem {rolledBack:false}",
		"begin 0-1-102 2023-11-21T19:05:05Z 631",
		"loggedStatement {sql:CREATE TABLE t (\n# at 4\n### INSERT INTO `a`.`b`\n) database:shop settings:[SET TIMESTAMP=1700593505] truncated:false}",
	}
	if got := parseToStrings(flavor.MariaDB, mariadbText); !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestParser_ParsesMysqlbinlogOutput(t *testing.T) {
	const text = `BINLOG '
AAAAAA8BAAAAGwAAAAAAAAAAAAQAAAAAAAAA
'/*!*/;
# at 126
#240101 12:00:00 server id 1  end_log_pos 197 CRC32 0x1 	Previous-GTIDs
# 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5,
# 4e11fa47-71ca-11e1-9e33-c80aa9429562:1
# at 197
#240101 12:00:01 server id 1  end_log_pos 236 CRC32 0x2 	GTID	last_committed=0	sequence_number=1	rbr_only=yes
SET @@SESSION.GTID_NEXT= '3e11fa47-71ca-11e1-9e33-c80aa9429562:6'/*!*/;
# at 236
#240101 12:00:01 server id 1  end_log_pos 308 CRC32 0x3 	Query	thread_id=8	exec_time=0	error_code=0
SET TIMESTAMP=1704110401/*!*/;
BEGIN
/*!*/;
# at 354
#240101 12:00:01 server id 1  end_log_pos 400 CRC32 0x4 	Delete_rows: table id 90 flags: STMT_END_F
BINLOG '
AAAAABMBAAAAKAAAAAAAAAAAABIAAAAAAAEAAWEAAWIAAgMPAlAAAg==
AAAAACABAAAALAAAAAAAAAAAABIAAAAAAAEAAgACAwD/////B2FcYidjCmQ=
'/*!*/;
# at 400
#240101 12:00:01 server id 1  end_log_pos 431 CRC32 0x5 	Query	thread_id=8	exec_time=0	error_code=0
COMMIT
/*!*/;
SET @@SESSION.GTID_NEXT= 'AUTOMATIC' /* added by mysqlbinlog */ /*!*/;
`

	want := []string{
		"previousGTIDsItem {gtids:3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5,4e11fa47-71ca-11e1-9e33-c80aa9429562:1}",
		"begin 3e11fa47-71ca-11e1-9e33-c80aa9429562:6 2024-01-01T12:00:01Z 197",
		"beginItem {}",
		`delete a.b @1=-1 (4294967295 if unsigned) @2='a\\b\'c\nd'`,
		"commitItem {rolledBack:false}",
	}

	if got := parseToStrings(flavor.MySQL, text); !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestColumnValue_FormatsAsSQLLiteral(t *testing.T) {
	for want, tt := range map[string]struct {
		value  DecodedValue
		column *Column
	}{
		`'it\'s \\'`:          {DecodedValue{Kind: binlog.Bytes, Text: `it's \`}, nil},
		`'Zoë'`:               {DecodedValue{Kind: binlog.Bytes, Text: "Zoë"}, &Column{Charset: "utf8mb4"}},
		`x'5a6fc3ab'`:         {DecodedValue{Kind: binlog.Bytes, Text: "Zoë"}, &Column{Charset: "latin1"}},
		`x'ff'`:               {DecodedValue{Kind: binlog.Bytes, Text: "\xff"}, nil},
		`x'610000'`:           {DecodedValue{Kind: binlog.Bytes, Text: "a", Width: 3}, &Column{Type: "binary"}},
		`255`:                 {DecodedValue{Kind: binlog.Number, Text: "-1", Unsigned: "255"}, &Column{Unsigned: true}},
		`-1`:                  {DecodedValue{Kind: binlog.Number, Text: "-1", Unsigned: "255"}, &Column{}},
		`1.100000023841858e0`: {DecodedValue{Kind: binlog.Float, Text: "1.1"}, nil},
		`2.5e0`:               {DecodedValue{Kind: binlog.Double, Text: "2.5"}, nil},
		`'2024-01-02'`:        {DecodedValue{Kind: binlog.Temporal, Text: "2024-01-02"}, nil},
		`FROM_UNIXTIME(1.5)`:  {DecodedValue{Kind: binlog.Timestamp, Text: "1.5"}, nil},
		`NULL`:                {DecodedValue{Kind: binlog.Null}, nil},
	} {
		if got := tt.value.sqlLiteral(tt.column); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestLineReader_TruncatesOnlyLongLines(t *testing.T) {
	for _, size := range []int{0, 1, 15, 16, 17, 99, 101, 102, 1000} {
		l := &lineReader{reader: bufio.NewReaderSize(strings.NewReader(strings.Repeat("x", size)+"\nnext\nlast"), 16), maxLineLength: 100}
		line, cut, err := l.next()
		if want := min(size, 100); err != nil || len(line) != want || cut != (size > 100) {
			t.Errorf("line of %d bytes: got %d bytes, truncated: %t, %v", size, len(line), cut, err)
		}
		for _, want := range []string{"next", "last"} {
			if line, _, err := l.next(); err != nil || string(line) != want {
				t.Errorf("line of %d bytes: the following line is %q, %v; want %q", size, line, err, want)
			}
		}
		if _, _, err := l.next(); err != io.EOF {
			t.Errorf("line of %d bytes: got %v at the end, want io.EOF", size, err)
		}
	}
}

// FuzzParse checks that no decoder output crashes the parser, whatever a client wrote to the log
// and wherever the output is truncated.
func FuzzParse(f *testing.F) {
	f.Add([]byte(mariadbText), true)
	for i := 0; i < len(mariadbText); i += 97 {
		f.Add([]byte(mariadbText[:i]), i%2 == 0)
	}
	f.Add([]byte("BINLOG '\nAAAA\n'/*!*/;\n"), false)
	f.Fuzz(func(t *testing.T, text []byte, mariadb bool) {
		flavorName := flavor.MySQL
		if mariadb {
			flavorName = flavor.MariaDB
		}
		var out bytes.Buffer
		p := &parser{lines: newLineReader(bytes.NewReader(text)), flavor: flavorName, isTransactionWanted: func() bool { return true }}
		tbl := &namedTable{database: "a", name: "b", Table: Table{
			Columns: []Column{{Name: "c", Type: "uuid"}, {Name: "d", InPrimaryKey: true}}}}
		p.visitItem = func(item any) error {
			if r, ok := item.(rowChange); ok {
				out.WriteString(tbl.rowCondition(r.before))
				for _, c := range append(r.before, r.after...) {
					out.WriteString(jsonValue(c.Value, tbl.columnAt(c.Column)) + displayValue(c.Value, nil) + c.Value.equalsCondition("x", nil))
				}
			}
			return nil
		}

		if err := p.parse(); err != nil {
			t.Errorf("%v", err)
		}
	})
}

func TestParsePreviousGTIDs_ReportsReadError(t *testing.T) {
	input := iotest.TimeoutReader(strings.NewReader("# 3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5,\n"))
	p := &parser{lines: newLineReader(input), visitItem: func(item any) error {
		t.Errorf("the incomplete list was accepted: %v", item)
		return nil
	}}
	if err := p.parsePreviousGTIDs(); !errors.Is(err, iotest.ErrTimeout) {
		t.Errorf("got %v, want the read error", err)
	}
}

func TestParser_ReadsCompressedStatements(t *testing.T) {
	got := parseToStrings(flavor.MariaDB, strings.ReplaceAll(mariadbText, "\tQuery\t", "\tQuery_compressed\t"))
	if want := parseToStrings(flavor.MariaDB, mariadbText); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
