package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// devStart is how long the cluster may take to elect a leader and to register
// its DataNodes.
const devStart = time.Minute

// DevConfig is the command line of 'dfs dev'.
type DevConfig struct {
	Dir, LogFormat               string // an empty Dir means a temporary one
	HTTPPort, RaftPort, DataPort int    // of the first node; the others count up from it
	NameNodes, DataNodes         int    // how many
}

// check validates the flags. The ports of all nodes must be below 65536.
func (f DevConfig) check() error {
	if f.NameNodes < 1 || f.NameNodes > 9 || f.DataNodes < 1 || f.DataNodes > 99 {
		return arguments.Errorf("--name-nodes must be 1 to 9 and --data-nodes 1 to 99")
	}
	if err := settings.CheckPath(f.Dir); err != nil {
		return arguments.Errorf("--dir: %s", err)
	}
	for _, ports := range []struct {
		name         string
		first, count int
	}{{"--http-port", f.HTTPPort, f.NameNodes}, {"--raft-port", f.RaftPort, f.NameNodes}, {"--data-port", f.DataPort, f.DataNodes}} {
		maxFirst := 1<<16 - ports.count
		if ports.first < 1 || ports.first > maxFirst {
			return arguments.Errorf("%s is %d and must be from 1 to %d", ports.name, ports.first, maxFirst)
		}
	}
	return roles.CheckLogFormat("--log-format", f.LogFormat)
}

// Dev runs a whole cluster in this process until ctx ends. Its nodes log only if verbose is set.
func (c *Console) Dev(ctx context.Context, flags DevConfig, verbose bool) (err error) {
	if err := flags.check(); err != nil {
		return err
	}
	if err := c.OpenLogs(); err != nil {
		return err
	}
	if flags.Dir == "" {
		if flags.Dir, err = os.MkdirTemp("", "dfs-dev-"); err != nil {
			return fmt.Errorf("make a temporary directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(flags.Dir)) }()
	}
	logger := c.Logger("dev", "info", flags.LogFormat)
	nodeLogger := hclog.NewNullLogger() // at shutdown, the nodes would log errors about each other
	if verbose {
		nodeLogger = logger
	}
	stopSignals := HeedSignals(ctx, logger, nil, nil)
	defer stopSignals()
	starting, cancel := context.WithTimeout(ctx, devStart)
	defer cancel()
	cluster := &devCluster{console: c, flags: flags, logger: nodeLogger}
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
`, flags.NameNodes, flags.DataNodes, flags.Dir, cluster.urls[0], strings.Join(cluster.urls, ","), cluster.urls[0], cluster.gateway.WebDAV, cluster.gateway.S3)
	<-ctx.Done()
	if err := cluster.Stop(ctx); err != nil {
		return err
	}
	fmt.Fprintln(*c.Stdout, "All nodes have stopped.")
	return nil
}
