// Command baton-lab builds clusters on one machine and breaks them. People call it as `baton
// lab`: see `baton lab --help`. It is no part of baton, which runs beside people's databases.
package main

import (
	"os"

	"github.com/baton-db/baton/test/lab/labcli"
)

func main() { os.Exit(labcli.Main(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }
