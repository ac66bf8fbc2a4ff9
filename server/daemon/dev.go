package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// devStart is how long the cluster may take to elect a leader and to register
// its DataNodes.
const devStart = time.Minute

type devFlags struct {
	dir, logFormat               string
	httpPort, raftPort, dataPort int
	nameNodes, dataNodes         int
}

func (c *Console) dev(verbose *bool) *cobra.Command {
	var flags devFlags
	command := &cobra.Command{
		Use:   "dev",
		Short: "Run a whole cluster in this process, to try it out",
		Long: `Run a whole cluster in this process, to try it out: NameNodes, DataNodes, and a
gateway for S3 and WebDAV 100 and 101 ports above --data-port, all on 127.0.0.1.
Ctrl-C stops it. Without --dir it stores its data in a temporary directory, which
is removed on exit. The nodes take settings from variables like DFS_NAMENODE_TRASH_EXPIRY.`,
		Example: `  dfs dev
  dfs dev --dir ./dev --http-port 18000 --raft-port 17000 --data-port 19000`,
		Args: cobra.NoArgs,
	}
	f := command.Flags()
	f.StringVar(&flags.dir, "dir", "", "directory for the data of all nodes (default: a temporary one)")
	f.IntVar(&flags.httpPort, "http-port", 8000, "port of the first NameNode")
	f.IntVar(&flags.raftPort, "raft-port", 7000, "Raft port of the first NameNode")
	f.IntVar(&flags.dataPort, "data-port", 9000, "port of the first DataNode")
	f.IntVar(&flags.nameNodes, "name-nodes", 3, "how many NameNodes")
	f.IntVar(&flags.dataNodes, "data-nodes", 3, "how many DataNodes")
	f.StringVar(&flags.logFormat, "log-format", "text", roles.LogFormatUsage+"; the nodes log with --verbose only")
	command.RunE = func(command *cobra.Command, _ []string) error {
		if flags.nameNodes < 1 || flags.nameNodes > 9 || flags.dataNodes < 1 || flags.dataNodes > 99 {
			return arguments.Errorf("--name-nodes must be 1 to 9 and --data-nodes 1 to 99")
		}
		if f.Changed("secret-file") {
			return arguments.Errorf("--secret-file has no effect here: 'dfs dev' runs a cluster without a secret")
		}
		if err := flags.check(); err != nil {
			return err
		}
		return c.runDev(command.Context(), flags, *verbose)
	}
	return command
}

// check finds a mistyped directory, and ports that there are not.
func (f devFlags) check() error {
	if err := settings.CheckPath(f.dir); err != nil {
		return arguments.Errorf("--dir: %s", err)
	}
	for _, ports := range []struct {
		name        string
		first, many int
	}{{"--http-port", f.httpPort, f.nameNodes}, {"--raft-port", f.raftPort, f.nameNodes}, {"--data-port", f.dataPort, f.dataNodes}} {
		if last := 1<<16 - ports.many; ports.first < 1 || ports.first > last {
			return arguments.Errorf("%s is %d and must be from 1 to %d", ports.name, ports.first, last)
		}
	}
	return roles.CheckLogFormat("--log-format", f.logFormat)
}

func (c *Console) runDev(ctx context.Context, flags devFlags, verbose bool) (err error) {
	if err := c.OpenLogs(); err != nil {
		return err
	}
	if flags.dir == "" {
		if flags.dir, err = os.MkdirTemp("", "dfs-dev-"); err != nil {
			return fmt.Errorf("make a temporary directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(flags.dir)) }()
	}
	own := c.Logger("dev", "info", flags.logFormat)
	logger := hclog.NewNullLogger() // the nodes of one process that ends tell each other off
	if verbose {
		logger = own
	}
	defer HeedSignals(ctx, own, nil, nil)()
	starting, cancel := context.WithTimeout(ctx, devStart)
	defer cancel()
	cluster := &devCluster{console: c, flags: flags, logger: logger}
	if err := cluster.open(starting); err != nil {
		return errors.Join(err, cluster.Stop(ctx))
	}
	fmt.Fprintf(*c.Stdout, `%d NameNodes and %d DataNodes are running in %s. Ctrl-C stops them.

The dashboard is at %s/

In another terminal:
  export DFS_NAMENODES=%s
  dfs upload README.md docs/readme.md
  dfs ls -l docs
  dfs admin members
  curl %s/nodes

S3 accepts any key here, and a browser can open http://%s (WebDAV):
  export AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=dev AWS_SECRET_ACCESS_KEY=dev
  aws --endpoint-url http://%s s3 mb s3://photos
`, flags.nameNodes, flags.dataNodes, flags.dir, cluster.urls[0], strings.Join(cluster.urls, ","), cluster.urls[0], cluster.gateway.WebDAV, cluster.gateway.S3)
	<-ctx.Done()
	if err := cluster.Stop(ctx); err != nil {
		return err
	}
	fmt.Fprintln(*c.Stdout, "All nodes have stopped.")
	return nil
}
