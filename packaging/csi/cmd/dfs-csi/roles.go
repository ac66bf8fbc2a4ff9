//go:build linux

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/controller"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/mounter"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/node"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
)

const (
	endpointScheme = "unix://"
	defaultTimeout = 10 * time.Second
	// defaultStopTimeout leaves time for the last commits within the chart's terminationGracePeriodSeconds.
	defaultStopTimeout = 100 * time.Second
)

// pluginFlags are those that the controller and the node plugin share.
type pluginFlags struct {
	endpoint, root string
	timeout        time.Duration
}

func (p *pluginFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&p.endpoint, "endpoint", "", "serve CSI at `unix://PATH`")
	flags.StringVar(&p.root, "root", "/k8s", "the `PATH` in the cluster that holds volumes and snapshots")
	flags.DurationVar(&p.timeout, "timeout", defaultTimeout, "how long a request waits for the NameNodes before the call is UNAVAILABLE")
}

func (p *pluginFlags) socket() string { return strings.TrimPrefix(p.endpoint, endpointScheme) }

// open checks the flags, and returns a client and the store of volumes. It does not call the cluster yet.
func (p *pluginFlags) open(log hclog.Logger) (*client.Client, *volumes.Store, error) {
	if !strings.HasPrefix(p.endpoint, endpointScheme) || p.socket() == "" {
		return nil, nil, usagef("--endpoint is %.80q; write it like unix:///csi/csi.sock", p.endpoint)
	}
	root, err := dfs.ParsePath(p.root)
	if err != nil {
		return nil, nil, usagef("--root: %w", err)
	}
	if p.timeout <= 0 {
		return nil, nil, usagef("--timeout must be above zero, like 10s")
	}
	cluster, err := newClient(p.timeout, log)
	if err != nil {
		return nil, nil, err
	}
	host, _ := os.Hostname() // only shown as the owner of locks
	return cluster, volumes.New(cluster, root.String(), "dfs-csi on "+host), nil
}

// newClient returns a client of the cluster that the environment names. Without a key file, the client works only
// with a cluster that requires no key.
func newClient(timeout time.Duration, log hclog.Logger) (*client.Client, error) {
	separates := func(r rune) bool { return r == ',' || unicode.IsSpace(r) }
	config := client.Config{NameNodes: strings.FieldsFunc(os.Getenv("DFS_NAMENODES"), separates), Timeout: timeout, Logger: log}
	if len(config.NameNodes) == 0 {
		return nil, usagef("$DFS_NAMENODES must list the URLs of the NameNodes")
	}
	if file, set := os.LookupEnv("DFS_KEY_FILE"); set {
		key, err := credential.ReadPrivate(file)
		if err != nil {
			return nil, usagef("$DFS_KEY_FILE: %w", err)
		}
		if credential.Clean(key) == "" {
			return nil, usagef("$DFS_KEY_FILE: %s is empty; it should contain a key", file)
		}
		config.Credential = key
	}
	cluster, err := client.New(config)
	if err != nil {
		return nil, usagef("$DFS_NAMENODES or $DFS_KEY_FILE: %w", err)
	}
	return cluster, nil
}

func runController(ctx context.Context, flags *pflag.FlagSet, args []string, log hclog.Logger) error {
	var p pluginFlags
	p.add(flags)
	if err := parse(flags, args, "endpoint"); err != nil {
		return err
	}
	cluster, store, err := p.open(log)
	if err != nil {
		return err
	}
	defer cluster.Close()
	service := controller.New(store, log)
	defer service.Close()
	return plugin.Serve(ctx, p.socket(), log, func(server *grpc.Server) { csi.RegisterControllerServer(server, service) })
}

func runNode(ctx context.Context, flags *pflag.FlagSet, args []string, log hclog.Logger) error {
	var p pluginFlags
	p.add(flags)
	id := flags.String("node-id", "", "the `NAME` of this node in Kubernetes")
	socket := flags.String("mounter", "", "the `SOCKET` of the mounter on this node")
	applyFSGroup := flags.Bool("apply-fs-group", false, "give volumes to the fsGroup of their pods; otherwise the kubelet does, as fsGroupChangePolicy says")
	if err := parse(flags, args, "endpoint", "node-id", "mounter"); err != nil {
		return err
	}
	cluster, store, err := p.open(log)
	if err != nil {
		return err
	}
	defer cluster.Close()
	service := node.New(node.Config{ID: *id, Cluster: cluster, Store: store, Mounter: mounter.NewClient(*socket), Log: log, ApplyFSGroup: *applyFSGroup})
	return plugin.Serve(ctx, p.socket(), log, func(server *grpc.Server) { csi.RegisterNodeServer(server, service) })
}

func runMounter(ctx context.Context, flags *pflag.FlagSet, args []string, log hclog.Logger) error {
	config := mounter.Config{Log: log}
	flags.StringVar(&config.Socket, "listen", "", "serve the node plugin at `SOCKET`")
	flags.StringVar(&config.StateDir, "state-dir", "", "the `DIR` for the records and spools of mounts; it must outlive the container")
	flags.StringVar(&config.Program, "dfs", "", "the `PROGRAM` that mounts (default: the one beside this program, or on $PATH)")
	flags.DurationVar(&config.StopTimeout, "stop-timeout", defaultStopTimeout, "how long to serve mounts that are in use after SIGTERM")
	if err := parse(flags, args, "listen", "state-dir"); err != nil {
		return err
	}
	if config.StopTimeout <= 0 {
		return usagef("--stop-timeout must be above zero, like 100s")
	}
	// The mounter needs no client. Making one checks the environment now, before every mount fails on it.
	cluster, err := newClient(defaultTimeout, log)
	if err != nil {
		return err
	}
	cluster.Close()
	if config.Program, err = findProgram(config.Program); err != nil {
		return usagef("dfs cannot be run (%w); name it with --dfs", err)
	}
	if config.StateDir, err = filepath.Abs(config.StateDir); err != nil {
		return err
	}
	return mounter.Run(ctx, config)
}

// findProgram returns the path of dfs: the one that is given, else the one beside this program, else on $PATH.
func findProgram(given string) (string, error) {
	if given != "" {
		return exec.LookPath(given)
	}
	if self, err := os.Executable(); err == nil {
		if beside, err := exec.LookPath(filepath.Join(filepath.Dir(self), "dfs")); err == nil {
			return beside, nil
		}
	}
	return exec.LookPath("dfs")
}
