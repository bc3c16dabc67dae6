// Command run measures how long real drivers and pools are away when the primary changes, on a
// lab of its own.
//
//	go run ./test/lab/drivers/run -only hikari,pymysql -faults crash -ways address -runs 3
//	go run ./test/lab/drivers/run -o json >clients.json
//	go run ./test/lab/drivers/run -picture docs/clients.svg <clients.json
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/baton-db/baton/test/lab/drivers"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	var o drivers.Options
	list := func(all *[]string, name, what string) {
		flag.Func(name, what+" (default all)", func(s string) error {
			*all = strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
			return nil
		})
	}

	list(&o.DriverFilter, "only", "`words` in the names of drivers, such as hikari,pymysql")
	list(&o.AccessMethods, "ways", "`ways` in: address, dns, haproxy, router, connector")
	list(&o.Settings, "settings", "`settings`: default, advised")
	list(&o.FaultNames, "faults", "`faults`, as `baton lab fault --help` lists them")
	flag.IntVar(&o.Runs, "runs", 3, "how often each fault is made")
	flag.DurationVar(&o.TimeLimit, "limit", 0, "begin no fault after that `time`")
	flag.StringVar(&o.Flavor, "flavor", "mariadb", "of the servers: mariadb or mysql")
	flag.StringVar(&o.Binary, "binary", filepath.Join("bin", "baton"), "the baton that moves the primary")
	flag.StringVar(&o.Profile, "profile", "balanced", "of the agents")
	flag.StringVar(&o.InstallDir, "installed", filepath.Join(".cache", "drivers"), "what scripts/install-drivers.sh has filled")
	format := flag.String("o", "table", "table or json")
	save := flag.String("save", "", "a `file` that gets the JSON as well")
	picture := flag.String("picture", "", "draw a `file` from the JSON on the standard input, and measure nothing")
	flag.Parse()
	if *picture != "" {
		return draw(*picture)
	}

	var err error
	if o.InstallDir, err = filepath.Abs(o.InstallDir); err != nil {
		return err
	}
	r, failed := drivers.Run(ctx, o, os.Stderr)
	if len(r.Cells) == 0 {
		return failed
	}
	text, err := json.MarshalIndent(r, "", " ")
	if err == nil && *save != "" {
		err = os.WriteFile(*save, text, 0o644)
	}
	if err == nil && *format == "json" {
		_, err = fmt.Printf("%s\n", text)
	} else if err == nil {
		err = drivers.PrintTable(os.Stdout, r)
	}
	return errors.Join(failed, err)
}

func draw(file string) error {
	var r drivers.Result
	if err := json.NewDecoder(os.Stdin).Decode(&r); err != nil {
		return fmt.Errorf("read the result: %w", err)
	}
	return os.WriteFile(file, drivers.RenderSVG(r), 0o644)
}
