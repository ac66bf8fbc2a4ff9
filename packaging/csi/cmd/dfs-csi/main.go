//go:build linux

// Dfs-csi is the CSI driver, which gives Kubernetes volumes. It has three roles: the controller, and on
// each node the node plugin and the mounter.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const usage = `Usage:
  dfs-csi controller --endpoint unix://PATH [--root /k8s]
  dfs-csi node       --endpoint unix://PATH --node-id NAME --mounter SOCKET [--root /k8s]
  dfs-csi mounter    --listen SOCKET --state-dir DIR
  dfs-csi version

DFS_NAMENODES lists the NameNodes, and DFS_KEY_FILE names the file with the key.
'dfs-csi ROLE --help' explains the flags. See docs/kubernetes-volumes.md.
`

// usageError is a wrong command line or environment.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

func main() {
	syscall.Umask(0o027) // nobody else can connect to a socket before it has its mode
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	context.AfterFunc(ctx, stop) // a second signal ends the process
	err := run(ctx, os.Args[1:])
	if err == nil || errors.Is(err, pflag.ErrHelp) {
		return
	}
	fmt.Fprintln(os.Stderr, "dfs-csi:", err)
	if errors.As(err, new(usageError)) {
		os.Exit(2)
	}
	os.Exit(1)
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return usagef("name a role: controller, node or mounter; see 'dfs-csi --help'")
	}
	log := hclog.New(&hclog.LoggerOptions{Name: args[0]})
	flags := pflag.NewFlagSet("dfs-csi "+args[0], pflag.ContinueOnError)
	switch args[0] {
	case "controller":
		return runController(ctx, flags, args[1:], log)
	case "node":
		return runNode(ctx, flags, args[1:], log)
	case "mounter":
		return runMounter(ctx, flags, args[1:], log)
	case "version", "--version":
		_, err := fmt.Println("dfs-csi", dfs.Version)
		return err
	case "help", "--help", "-h":
		_, err := fmt.Print(usage)
		return err
	}
	return usagef("unknown role %.40q; there are controller, node and mounter", args[0])
}

// parse parses the flags of a role. It refuses positional arguments, and a flag in required that is empty.
func parse(flags *pflag.FlagSet, args []string, required ...string) error {
	err := flags.Parse(args)
	if errors.Is(err, pflag.ErrHelp) {
		return err
	}
	if err != nil {
		return usageError{err}
	}
	if flags.NArg() > 0 {
		return usagef("unexpected argument %.40q", flags.Arg(0))
	}
	for _, name := range required {
		if flags.Lookup(name).Value.String() == "" {
			return usagef("--%s is required", name)
		}
	}
	return nil
}
