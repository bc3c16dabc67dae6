// Command run builds Debian images and creates systemd test hosts for manual use. It never changes
// this machine's own services. Hosts created by `up` remain until `down`.
//
//	go run ./test/systemd/run image bookworm trixie
//	go run ./test/systemd/run up trixie db1 db2 db3
//	go run ./test/systemd/run on db1 systemctl status
//	go run ./test/systemd/run down
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/baton-db/baton/test/systemd"
)

func main() {
	images := flag.String("images", filepath.Join(".cache", "stock"), "directory of the image cache")
	name := flag.String("name", "stock", "name of this set of hosts, to distinguish it from other sets on this machine")
	flag.Parse()
	if err := run(context.Background(), *images, *name, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, images, name string, args []string) error {
	usage := errors.New("expected one of these commands: image SUITE..., up SUITE HOST..., on HOST PROGRAM..., down")
	if len(args) == 0 {
		return usage
	}
	images, err := filepath.Abs(images)
	if err != nil {
		return err
	}
	dir := filepath.Join("/var/lib/baton-stock", name)
	switch what, rest := args[0], args[1:]; {
	case what == "image" && len(rest) > 0:
		for _, suite := range rest {
			if _, err := systemd.EnsureImage(ctx, images, suite); err != nil {
				return err
			}
		}
		return nil

	case what == "up" && len(rest) > 1:
		image, err := systemd.EnsureImage(ctx, images, rest[0])
		if err != nil {
			return err
		}
		_, err = systemd.Up(ctx, systemd.Options{Name: name, Dir: dir, Image: image, Names: rest[1:]})
		return err

	case what == "on" && len(rest) > 1:
		h, err := systemd.Open(dir)
		if err != nil {
			return err
		}
		cmd, err := h.Command(ctx, rest[0], rest[1:]...)
		if err != nil {
			return err
		}
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
		err = cmd.Run()
		var status *exec.ExitError
		if errors.As(err, &status) {
			os.Exit(status.ExitCode())
		}
		return err

	case what == "down" && len(rest) == 0:
		h, err := systemd.Open(dir)
		if err != nil {
			return err
		}
		return h.Down(ctx)
	}

	return usage
}
