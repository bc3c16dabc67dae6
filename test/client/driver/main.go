// Command driver writes through database/sql and prints a line for each attempt: with
// go-sql-driver/mysql, or with Baton's own connector. The argument is a file that describes the
// client (drivers.Client).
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
		fmt.Fprintln(os.Stderr, "name the file that describes the client")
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
	var c drivers.Client
	if err := json.Unmarshal(b, &c); err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	db, err := open(c)
	if err != nil {
		return err
	}
	defer db.Close()
	for worker := 1; worker < c.Workers; worker++ {
		go write(c, db, worker)
	}
	write(c, db, 0)
	return nil
}

// open is what a program does with the settings.
func open(c drivers.Client) (db *sql.DB, err error) {
	var pairs []string
	for key, value := range c.Settings["url"] {
		pairs = append(pairs, key+"="+url.QueryEscape(value)) // the driver does not unescape keys
	}
	parameters := strings.Join(pairs, "&")
	account := c.User + ":" + c.Password + "@"
	if c.Kind == "connector" {
		wait, err := duration(c.Settings["driver"]["Wait"])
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
			mysql.RegisterDialContext("tcp", dialer(c.Settings["driver"]))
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
		d, err := duration(c.Settings["pool"][key])
		if err != nil {
			return nil, err
		}
		if d > 0 {
			set(d)
		}
	}
	return db, nil
}

func duration(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	return time.ParseDuration(text)
}

// dialer sets options of each socket, by the names that TCP has for them.
func dialer(settings map[string]string) mysql.DialContextFunc {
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

func write(c drivers.Client, db *sql.DB, worker int) {
	pause := time.Duration(c.Pause) * time.Millisecond
	for n := 1; ; n++ {
		a := drivers.Attempt{Client: c.Number, Worker: worker, N: n, Start: now()}
		stage, err := insert(c, db, worker, n)
		a.End, a.OK = now(), err == nil
		if err != nil {
			a.Stage, a.Text = stage, err.Error()
			var said *mysql.MySQLError
			if errors.As(err, &said) {
				a.Code = int(said.Number)
			}
		}

		line, err := json.Marshal(a)
		if err != nil {
			panic(err) // it holds nothing that JSON has not
		}
		fmt.Println(strings.ToValidUTF8(string(line), "?"))
		time.Sleep(pause)
	}
}

func insert(c drivers.Client, db *sql.DB, worker, n int) (stage string, err error) {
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

func now() float64 { return float64(time.Now().UnixNano()) / float64(time.Millisecond) }
