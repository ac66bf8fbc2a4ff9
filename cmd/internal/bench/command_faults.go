package bench

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has 'dfs bench failover' and 'dfs bench recover', which kill daemons with shell commands of the user.

// commandTimeout bounds a command of --kill, --start or --wipe. outputTimeout is how long the processes that
// it leaves running may keep its output open.
const (
	commandTimeout = time.Minute
	outputTimeout  = time.Second
)

// idMark stands for the node in a command of the user.
const idMark = "{id}"

func (v *subcommands) benchFailover() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use:   "failover",
		Short: "Measure the outage when the leader is lost",
		Long: `Lose the leader again and again, and measure how long it takes until the next
write, and the next linearizable read, is acknowledged, while clients try as
fast as they can, each with one in flight. The result is the longest time without
an acknowledgement from just before the loss until an operation that began after
it has succeeded.

A client cannot kill a NameNode: --kill gives the command for that, and --start
the one that restarts it before the next round. In both {id} stands for the NameNode.
Without --kill the leader transfers leadership, which is faster; the result
says so.`,
		Example: "  dfs bench failover --count 20 --kill 'scripts/quorum.sh kill {id}' --start 'scripts/quorum.sh start-one {id}'\n" +
			"  dfs bench failover",
		Args: cobra.NoArgs,
		RunE: v.measure(&flags, func(ctx context.Context, m *measurement) error {
			if flags.start != "" && flags.kill == "" {
				return arguments.Errorf("--start needs --kill")
			}
			write, read, err := m.failoverLoad()
			if err != nil {
				return err
			}
			plan := FailoverPlan{Count: int(flags.count), Duration: flags.duration, WarmUp: flags.warmUp, Concurrency: flags.concurrency}
			return m.runWithFaults(ctx, func() ([]Result, error) {
				return Failover(ctx, m.c, plan, v.faults(&flags), write, read)
			})
		}),
	}
	flags.addCommon(command, flagDefaults{count: 10, concurrency: 1})
	command.Flags().Lookup("count").Usage = "how often to lose the leader; 0 for as often as fits into --duration"
	command.Flags().Lookup("concurrency").Usage = "writers, and as many readers, each with one operation in flight"
	command.Flags().Var(&flags.size, "size", "`size` of the files to write; 0 makes directories, which needs no DataNode")
	flags.addFaults(command)
	return command
}

// failoverLoad returns the operations that go on while leaders are lost. write stores a file, or makes a directory
// if --size is 0. read is a Stat of the working directory.
func (m *measurement) failoverLoad() (write, read Work, err error) {
	if m.flags.size > 0 {
		write = m.field.Put(int64(m.flags.size), nil)
	} else {
		write, err = m.field.Meta("mkdir", 0)
		if err != nil {
			return nil, nil, err
		}
	}
	read = func(ctx context.Context, _ int64) (int64, error) {
		_, err := m.c.Stat(ctx, m.field.Root())
		return 0, err
	}
	return write, read, nil
}

func (v *subcommands) benchRecover() *cobra.Command {
	var flags benchFlags
	command := &cobra.Command{
		Use:   "recover",
		Short: "Measure re-replication after the loss of a DataNode",
		Long: `Store files, kill a DataNode, and measure how long it takes until 'dfs fsck' is
healthy again: from its death, and from when it was declared down, which is when
copying begins. A light load goes on meanwhile, and its failures are counted.

--kill says how to kill, and --start how to start it again afterwards; --wipe, in
between, empties its disks. In all of them {id} stands for the DataNode. There must be one more
than replicas are wanted.`,
		Example: "  dfs bench recover --size 64MiB --count 64 --kill 'scripts/quorum.sh kill {id}' --start 'scripts/quorum.sh start-one {id}'",
		Args:    cobra.NoArgs,
		RunE: v.measure(&flags, func(ctx context.Context, m *measurement) error {
			if flags.kill == "" {
				return arguments.Errorf("--kill must say how to kill a DataNode, like --kill 'scripts/quorum.sh kill {id}'")
			}
			if flags.count == 0 || flags.size == 0 {
				return arguments.Errorf("--count and --size must say how many files to store, and how large; both must be above 0")
			}
			plan := RecoverPlan{Files: flags.count, Size: int64(flags.size), Node: flags.node, Concurrency: flags.concurrency}
			return m.runWithFaults(ctx, func() ([]Result, error) {
				return Recover(ctx, m.c, m.field, plan, v.faults(&flags))
			})
		}),
	}
	f := command.Flags()
	flags.size = 64 << 20
	f.StringVar(&flags.dir, "dir", "/", "directory to work in")
	f.Var(&flags.size, "size", "`size` of each file")
	f.Int64Var(&flags.count, "count", 16, "files to store")
	f.IntVar(&flags.concurrency, "concurrency", 4, "concurrent uploads")
	f.StringVar(&flags.node, "node", "", "`ID` of the DataNode to kill (default: the one with the most chunks)")
	f.StringVar(&flags.wipe, "wipe", "", "`command` that empties the disks of {id}, before it is started again")
	flags.addFaults(command)
	return command
}

func (f *benchFlags) addFaults(command *cobra.Command) {
	flags := command.Flags()
	flags.StringVar(&f.kill, "kill", "", "`command` that kills {id} and returns when it is dead; run with sh -c")
	flags.StringVar(&f.start, "start", "", "`command` that starts {id} again")
}

// runWithFaults runs a measurement that kills and restarts daemons, adds the servers' CPU and memory to its
// results, and adds those to m.results.
func (m *measurement) runWithFaults(ctx context.Context, measure func() ([]Result, error)) error {
	nameNodesBefore, dataNodesBefore := Servers(ctx, m.c)
	results, err := measure()
	if err != nil {
		return err
	}
	nameNodes, dataNodes := Servers(ctx, m.c)
	for i := range results {
		results[i].NameNodes = nameNodes.Since(nameNodesBefore)
		results[i].DataNodes = dataNodes.Since(dataNodesBefore)
	}
	m.results = append(m.results, results...)
	return nil
}

func (v *subcommands) faults(flags *benchFlags) Faults {
	return Faults{Kill: v.shell(flags.kill), Wipe: v.shell(flags.wipe), Start: v.shell(flags.start)}
}

// shell returns a function that runs a command of the user for a node, or nil if the command is empty.
func (v *subcommands) shell(command string) func(context.Context, string) error {
	if command == "" {
		return nil
	}
	return func(ctx context.Context, id string) error {
		// Validate the ID, because it came from another machine and is pasted into a shell command.
		if _, err := dfs.ParseNodeID(id); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		line := strings.ReplaceAll(command, idMark, id)
		run := exec.CommandContext(ctx, "sh", "-c", line)
		run.Stdout, run.Stderr = v.Stderr, v.Stderr // stdout is for the results
		run.WaitDelay = outputTimeout
		if err := run.Run(); err != nil {
			return dfs.Errorf(dfs.Internal, "the command %q failed: %w", line, err)
		}
		return nil
	}
}

func repairSentence(r *Repair) string {
	return fmt.Sprintf("%s had %d chunks, %s: %s from its death until all was healthy, of which %s until it was declared down and %s copying, at %s/s",
		r.Node, r.Chunks, health.Size(r.Bytes), shortTime(r.Total), shortTime(r.Down), shortTime(r.Copying), health.Size(int64(r.BytesPerSec)))
}
