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

const readyTimeout = 5 * time.Second // a gateway responds within three

// Ready fails unless the server of a directory serves S3. Without a directory it takes that of the
// server that runs here. With ifRunning it also passes if none runs.
func Ready(ctx context.Context, c *daemon.Console, dir string, ifRunning bool) error {
	running, found := runningServerDir()
	if !found && ifRunning {
		return nil
	}
	return checkReady(ctx, c, cmp.Or(dir, running))
}

// runningServerDir returns the directory of a server among the processes, or else the default.
func runningServerDir() (dir string, found bool) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		line, err := os.ReadFile(file)
		if err != nil { // the process has ended
			continue
		}
		if dir, found := serverDirIn(strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")); found {
			return dir, true
		}
	}
	return DefaultDir, false
}

// serverDirIn returns the --dir of a command line, if that starts a server.
func serverDirIn(line []string) (dir string, found bool) {
	isServer := strings.HasPrefix(filepath.Base(line[0]), "dfs") && slices.Contains(line, "server")
	if !isServer || slices.ContainsFunc([]string{"admin", "ready", "next-start", "help"}, func(word string) bool { return slices.Contains(line, word) }) {
		return "", false
	}
	flags := pflag.NewFlagSet("server", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	flags.StringVar(&dir, "dir", DefaultDir, "")
	err := flags.Parse(line[1:])
	return dir, err == nil
}

// checkReady asks the gateway of a directory's server, which takes plain HTTP on the port of S3.
func checkReady(ctx context.Context, c *daemon.Console, dir string) error {
	s, record, err := inspect(c, dir, "")
	if err != nil {
		return dfs.Errorf(dfs.Internal, "%s", err)
	}
	if record == nil {
		return fmt.Errorf("%s is not the directory of a server yet", dir)
	}
	host, port, _ := net.SplitHostPort(s.plan.gateway.S3) // checkListen has seen it
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	return s3client.CheckReady(ctx, net.JoinHostPort(host, port))
}
