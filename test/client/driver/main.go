// Command driver writes through database/sql, with go-sql-driver/mysql or with Baton's connector,
// and prints a line for each attempt. Its argument is a JSON file that describes the client
// (drivers.ClientConfig).
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/baton-db/baton/client"
	"github.com/baton-db/baton/test/lab/drivers"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "pass the file that describes the client")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(file string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var c drivers.ClientConfig
	if err := json.Unmarshal(b, &c); err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	db, err := openDB(c)
	if err != nil {
		return err
	}
	defer db.Close()
	for worker := 1; worker < c.Workers; worker++ {
		go writeLoop(c, db, worker)
	}
	writeLoop(c, db, 0)
	return nil
}

// openDB opens a database with the client's settings, as an application would.
func openDB(c drivers.ClientConfig) (db *sql.DB, err error) {
	var pairs []string
	for key, value := range c.Settings["url"] {
		pairs = append(pairs, key+"="+url.QueryEscape(value)) // the driver does not unescape keys
	}
	parameters := strings.Join(pairs, "&")
	account := c.User + ":" + c.Password + "@"
	if c.Kind == "connector" {
		wait, err := parseOptionalDuration(c.Settings["driver"]["Wait"])
		if err != nil {
			return nil, err
		}
		connector, err := client.NewConnector(client.Options{DSN: account + "/" + c.Database + "?" + parameters,
			Source: &client.Agents{Hosts: c.Agents}, Wait: wait})
		if err != nil {
			return nil, err
		}
		db = sql.OpenDB(connector)
	} else {
		if len(c.Settings["driver"]) > 0 {
			mysql.RegisterDialContext("tcp", newDialer(c.Settings["driver"]))
		}
		db, err = sql.Open("mysql", fmt.Sprintf("%stcp(%s)/%s?%s", account, net.JoinHostPort(c.Host, strconv.Itoa(c.Port)),
			c.Database, parameters))
		if err != nil {
			return nil, err
		}
	}

	db.SetMaxOpenConns(c.Pool)
	db.SetMaxIdleConns(c.Pool)
	for key, set := range map[string]func(time.Duration){
		"SetConnMaxLifetime": db.SetConnMaxLifetime, "SetConnMaxIdleTime": db.SetConnMaxIdleTime} {
		d, err := parseOptionalDuration(c.Settings["pool"][key])
		if err != nil {
			return nil, err
		}
		if d > 0 {
			set(d)
		}
	}
	return db, nil
}

func parseOptionalDuration(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	return time.ParseDuration(text)
}

// newDialer returns a dial function that sets the TCP socket options in settings on each
// connection.
func newDialer(settings map[string]string) mysql.DialContextFunc {
	number := func(key string) int { n, _ := strconv.Atoi(settings[key]); return n }
	d := net.Dialer{
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Duration(number("TCP_KEEPIDLE")) * time.Second,
			Interval: time.Duration(number("TCP_KEEPINTVL")) * time.Second, Count: number("TCP_KEEPCNT")},
		Control: func(_, _ string, raw syscall.RawConn) (err error) {
			failed := raw.Control(func(fd uintptr) {
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, number("TCP_USER_TIMEOUT"))
			})
			return errors.Join(err, failed)
		},
	}
	return func(ctx context.Context, address string) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
}

func writeLoop(c drivers.ClientConfig, db *sql.DB, worker int) {
	pause := time.Duration(c.Pause) * time.Millisecond
	for n := 1; ; n++ {
		a := drivers.AttemptReport{ClientNumber: c.Number, Worker: worker, N: n, Start: nowMillis()}
		stage, err := insert(c, db, worker, n)
		a.End, a.OK = nowMillis(), err == nil
		if err != nil {
			a.Stage, a.Text = stage, err.Error()
			var serverErr *mysql.MySQLError
			if errors.As(err, &serverErr) {
				a.Code = int(serverErr.Number)
			}
		}

		line, err := json.Marshal(a)
		if err != nil {
			panic(err) // an Attempt can always be encoded as JSON
		}
		fmt.Println(strings.ToValidUTF8(string(line), "?"))
		time.Sleep(pause)
	}
}

func insert(c drivers.ClientConfig, db *sql.DB, worker, n int) (stage string, err error) {
	ctx := context.Background()
	conn, err := db.Conn(ctx)
	if err != nil {
		return "borrow", err
	}
	defer conn.Close()
	_, err = conn.ExecContext(ctx, fmt.Sprintf("INSERT INTO %s (client, worker, n) VALUES (%d, %d, %d)",
		c.Table, c.Number, worker, n))
	return "execute", err
}

func nowMillis() float64 { return float64(time.Now().UnixNano()) / float64(time.Millisecond) }
