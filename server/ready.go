package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
	"github.com/dfs-go/dfs-go/server/daemon"
)

const readyTimeout = 5 * time.Second // a gateway responds within three seconds

// Ready fails unless the server in dir serves S3. If dir is "", it checks the server that runs on this machine. With
// ifRunning it also passes if no server runs.
func Ready(ctx context.Context, c *daemon.Console, dir string, ifRunning bool) error {
	running, found := runningServerDir()
	if !found && ifRunning {
		return nil
	}
	return checkReady(ctx, c, cmp.Or(dir, running))
}

// runningServerDir searches the processes for a server, and returns its directory, or else DefaultDir.
func runningServerDir() (dir string, found bool) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		line, err := os.ReadFile(file)
		if err != nil { // the process has ended
			continue
		}
		args := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
		if dir, found := serverDirIn(args); found {
			return dir, true
		}
	}
	return DefaultDir, false
}

// serverDirIn returns the --dir of a command line, if that starts a server.
func serverDirIn(line []string) (dir string, found bool) {
	isServer := strings.HasPrefix(filepath.Base(line[0]), "dfs") && slices.Contains(line, "server")
	otherCommands := []string{"admin", "ready", "next-start", "help"} // as in 'dfs admin server' or 'dfs server ready'
	isOther := slices.ContainsFunc(otherCommands, func(word string) bool { return slices.Contains(line, word) })
	if !isServer || isOther {
		return "", false
	}
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.StringVar(&dir, "dir", DefaultDir, "")
	err := flags.Parse(line[1:])
	return dir, err == nil
}

// checkReady asks the gateway of the server in dir whether it is ready. It uses plain HTTP, which the S3 port accepts.
func checkReady(ctx context.Context, c *daemon.Console, dir string) error {
	s, record, err := inspect(c, dir, "")
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%s", err)
	}
	if record == nil {
		return fmt.Errorf("%s is not the directory of a server yet", dir)
	}
	host, port, _ := net.SplitHostPort(s.plan.gateway.S3) // the loader has checked the address
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return s3client.CheckReady(ctx, net.JoinHostPort(host, port))
}
