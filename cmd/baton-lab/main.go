// Command baton-lab builds test clusters on one machine and injects faults. Users run it as `baton
// lab`; see `baton lab --help`. It is separate from baton, which runs on production database hosts.
package main

import (
	"os"

	"github.com/baton-db/baton/test/lab/labcli"
)

func main() { os.Exit(labcli.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }
