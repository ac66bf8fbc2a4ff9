package cli

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server"
)

const serverHelp = `Run all roles of one machine in one process: a DataNode, a gateway for S3, and on
three machines a NameNode. The leader moves these votes when a machine is lost. Every
server answers clients and serves the dashboard, with or without a vote.

The first start needs one of these, and later ones ignore it:
  --init     create a secured cluster, a key and a bucket, and print how to use them
  --join     join a cluster, with a token from --init or 'dfs admin token'
  --peers    with --secret-file: join the cluster of these servers, or found it with
             them. All servers can keep this one line: a wiped one takes its place
             again. It also takes over the directories of separate daemons

The directory remembers all flags except --master-key, --adopt-secret and those for the
log. Under systemd, give them with 'dfs server next-start'. DIR/env has the variables
for dfs and aws. With --quiet no credential is printed.

It also remembers its disks: --data-dir adds one, and --drop-data-dir drops one.
'dfs admin disk' does both without a restart. If a known disk is not mounted, the server
reports it as failed, and does not write into the empty mount point.

A new cluster also gets the S3 credentials in DFS_INIT_ACCESS_KEY and DFS_INIT_SECRET_KEY
(each also as ..._FILE), and the comma-separated buckets in DFS_INIT_BUCKETS.
Everybody may download from those in DFS_INIT_PUBLIC_BUCKETS.

The ports are 8000 (NameNode, dashboard), 7000 (Raft), 9000 (DataNode) and 9100 (S3).
'dfs admin config' changes the settings of the cluster. The other settings of
'dfs namenode', 'dfs datanode' and 'dfs gateway' belong to this machine. They go into
their sections of DIR/config.yaml, or into variables like DFS_DATANODE_RACK.

SIGTERM or SIGINT stops it gracefully. SIGHUP reloads the secret file, the master key,
and what the config file says about settings of the cluster.`

const nextStartHelp = `Store flags of 'dfs server' for its next start, where a service manager starts it:
to create or join a cluster, or to change what the server remembers, like its address.

The flags are checked now, and replace any that were stored before. They override those
of the command line. The server removes them once it works with them, so a start that
fails can be repeated. Without flags, this command prints those that are stored.

With --if-not-exists, a playbook can repeat the command: nothing is stored for a server
that has its cluster and works with these flags already.

Run it as root or as the server's user. --master-key is not stored: it unlocks the
directory, or encrypts an empty one.`

// server returns 'dfs server'. This file has only flags and output; package server does the work.
func (a *app) server() *cobra.Command {
	command := &cobra.Command{
		Use:   "server",
		Short: "Run all roles of one machine",
		Long:  serverHelp,
		Example: `  dfs server --init --dir /var/lib/dfs          the first machine
  dfs server --join TOKEN --dir /var/lib/dfs    the others
  dfs server --dir /var/lib/dfs                 every later start`,
	}
	a.withServerFlags(command, func(config *server.Config) error { return server.Run(command.Context(), a.console, config) })
	command.AddCommand(a.nextStart(), a.serverReady())
	return command
}

// withServerFlags gives a command the flags of a server, and has it call run with their checked values.
func (a *app) withServerFlags(command *cobra.Command, run func(*server.Config) error) {
	config := new(server.Config)
	config.Define(command.Flags())
	command.MarkFlagsMutuallyExclusive(server.EntryFlags...)
	command.Args = cobra.NoArgs
	command.RunE = func(*cobra.Command, []string) error {
		if err := a.readToken(command); err != nil {
			return err
		}
		if err := config.Check(command.Flags()); err != nil {
			return err
		}
		return run(config)
	}
}

// readToken replaces --join - with the token on standard input.
func (a *app) readToken(command *cobra.Command) error {
	if command.Flag("join").Value.String() != "-" {
		return nil
	}
	input, err := a.ReadDecoded(command.Context(), "-", server.MaxTokenInput)
	if err != nil {
		return err
	}
	token := strings.TrimSpace(input)
	if token == "" {
		return arguments.Errorf("--join - reads the token from standard input, which is empty")
	}
	return command.Flags().Set("join", token)
}

func (a *app) nextStart() *cobra.Command {
	command := &cobra.Command{
		Use:   "next-start",
		Short: "Store flags for the next start of this server",
		Long:  nextStartHelp,
		Example: `  dfs server next-start --init && systemctl enable --now dfs
  dfs server next-start --advertise 10.0.1.3 && systemctl restart dfs
  dfs server next-start --cancel`,
	}
	cancel := command.Flags().Bool("cancel", false, "remove the stored flags")
	ifNotExists := command.Flags().Bool("if-not-exists", false, "store nothing if the server has its cluster, and works with these flags already")
	a.withServerFlags(command, func(config *server.Config) error {
		next, err := server.SetNextStart(config, *cancel, *ifNotExists)
		if err != nil {
			return err
		}
		if a.Quiet {
			return nil
		}
		return a.printNextStart(next)
	})
	return command
}

func (a *app) printNextStart(next server.NextStart) (err error) {
	switch {
	case a.JSON:
		err = json.NewEncoder(a.Stdout).Encode(struct {
			Changed *bool    `json:"changed,omitempty"`
			Flags   []string `json:"flags"`
		}{next.Changed, next.Flags})
	case len(next.Flags) == 0:
		_, err = fmt.Fprintf(a.Stdout, "no flags wait for the next start of the server in %s\n", next.Dir)
	default:
		_, err = fmt.Fprintf(a.Stdout, "the next start of the server in %s gets %s\n", next.Dir, strings.Join(next.Flags, " "))
	}
	return err
}

func (a *app) serverReady() *cobra.Command {
	command := &cobra.Command{
		Use:   "ready",
		Short: "Tell whether the server on this machine serves S3",
		Long: `Exit with 0 if the server on this machine serves S3, has loaded its namespace, and its
cluster has a quorum; with 1 if not. Unlike 'dfs status' it needs no key, and does not judge
the redundancy, so one server passes. It is the health check of the image.`,
		Example: "  dfs server ready\n  dfs server ready --dir /srv/dfs",
		Args:    cobra.NoArgs,
	}
	dir := command.Flags().String("dir", "", "`DIRECTORY` of the server (default: that of the one that runs, or else "+server.DefaultDir+")")
	ifRunning := command.Flags().Bool("if-running", false, "also pass if no server runs here, as in a container with another command")
	command.RunE = func(*cobra.Command, []string) error {
		return server.Ready(command.Context(), a.console, *dir, *ifRunning)
	}
	return command
}
