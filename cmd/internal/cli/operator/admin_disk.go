package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// listedTimeout is how long a command waits for the heartbeat that shows its change.
const listedTimeout = 5 * time.Second

func adminDisk(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("disk", "List, add and remove the disks of running servers", adminDiskList(run), adminDiskAdd(run), adminDiskRemove(run))
}

func adminDiskList(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List the data directories of all servers",
		Long: `List the data directories as of each server's last heartbeat: their kind, their usage,
and how far loading, a drain, balancing and the scrubber's pass have come.`,
		Example: "  dfs admin disk ls",
		Args:    cobra.NoArgs,
		RunE:    operate(run, func(ctx context.Context, c *admin.Client, _ []string) error { return listDisks(ctx, run, c) }),
	}
}

// diskRow is a data directory as --json shows it.
type diskRow struct {
	Server string `json:"server"`
	State  string `json:"state"`
	health.Disk
}

func listDisks(ctx context.Context, run *subcommand.Run, c *admin.Client) error {
	status, err := c.Status(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(status.DataNodes, func(a, b health.DataNode) int { return strings.Compare(a.ID, b.ID) })
	rows := []diskRow{}
	var notes []string
	for _, n := range status.DataNodes {
		if len(n.Disks) == 0 {
			notes = append(notes, n.ID+": no leader has heard of its disks")
		}
		for _, d := range n.Disks {
			rows = append(rows, diskRow{Server: n.ID, State: diskState(&n, d), Disk: d})
			if d.DrainProblem != "" {
				notes = append(notes, fmt.Sprintf("%s: the drain of %s is held up: %s", n.ID, d.Dir, d.DrainProblem))
			}
			if d.ToBalance > 0 && n.State != admin.StateDown {
				notes = append(notes, fmt.Sprintf("%s: balancing; about %s are still to move from %s to its emptier disks", n.ID, health.Size(d.ToBalance), d.Dir))
			}
		}
	}
	if run.JSON {
		return run.PrintJSON(map[string][]diskRow{"disks": rows})
	}
	t := display.NewTable(run.Stdout)
	t.Row("SERVER", "DIRECTORY", "KIND", "STATE", "USED", "FREE", "CAPACITY", "CHUNKS", "SCRUBBED")
	for _, row := range rows {
		state := row.State
		if state == "loading" {
			state += fmt.Sprintf(" %d%%", row.LoadedPercent)
		}
		t.Row(row.Server, row.Dir, row.Kind, state, health.Size(row.Used), health.Size(row.Free), health.Size(row.Capacity), row.Chunks, fmt.Sprintf("%d%%", row.ScrubbedPercent))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	return run.PrintLines(notes)
}

// diskState returns the STATE cell of a disk: "down", "loading", "draining", the reason why it takes no chunks,
// or "ok".
func diskState(n *health.DataNode, d health.Disk) string {
	switch {
	case n.State == admin.StateDown:
		return n.State
	case d.Loading:
		return "loading"
	case d.Draining && d.Fault() == "":
		return admin.DiskDraining
	}
	return cmp.Or(d.Reason, "ok")
}

func adminDiskAdd(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "add SERVER DIR[:ssd|:hdd]",
		Short: "Give a running server another data directory",
		Long: `Have a running server store chunks in DIR, and remember that. DIR must exist on that
machine, be empty, belong to the server's user, and have no symbolic link in its path.

The kernel says whether it is on an SSD or a hard disk; the suffix overrides that.
For a directory that is in use, the command corrects the kind and cancels a removal.
A directory that has failed is tried again.`,
		Example: "  dfs admin disk add host2 /disk2/dfs\n  dfs admin disk add host2 /disk3/dfs:ssd",
		Args:    cobra.ExactArgs(2),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			server, err := nodeID(args[0])
			if err != nil {
				return err
			}
			var disk admin.Disk
			changed, err := run.Changes(diskCondition(ctx, c, server, args[1]), func() (err error) {
				disk, err = c.AddDisk(ctx, server, args[1])
				return err
			})
			if err != nil {
				return err
			}
			awaitListed(ctx, c, disk)
			return run.Show(subcommand.WithChanged(disk, changed), "%s of %s is in service, as %s", disk.Dir, server, disk.Kind)
		}),
	}
}

func adminDiskRemove(run *subcommand.Run) *cobra.Command {
	var noWait, force, reduce bool
	command := &cobra.Command{
		Use:   "remove SERVER DIR",
		Short: "Drain a data directory of a running server, and stop using it",
		Long: `Move the chunks of DIR to the other disks of its server, and then remove it. Meanwhile it
serves reads and gets no new chunks. This is refused if the other disks have no room.
The drain continues after Ctrl-C and across restarts; 'dfs admin disk add' cancels it.

With --reduce-redundancy, the server gives up the replicas that do not fit, each after
another server has read its own copy. They are re-replicated when there is room. It gives
up none while the chunks without a copy elsewhere would not fit. If the server restarts
meanwhile, repeat the command.

A disk that has failed cannot be drained. It is removed at once, and its files are not
touched. If some chunks have no live replica, or only one on a disk that does not respond,
the command refuses, because this disk may hold the last one; --force removes it anyway.`,
		Example: "  dfs admin disk remove host2 /disk2/dfs",
		Args:    cobra.ExactArgs(2),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			server, err := nodeID(args[0])
			if err != nil {
				return err
			}
			remove := c.RemoveDisk
			if reduce {
				remove = c.RemoveDiskReducingRedundancy
			}
			var disk admin.Disk
			changed, err := run.Changes(diskCondition(ctx, c, server, args[1]), func() (err error) {
				disk, err = remove(ctx, server, args[1], force)
				if err != nil {
					return err
				}
				if noWait && disk.State == admin.DiskDraining {
					return nil
				}
				disk, err = awaitRemoved(ctx, run, c, disk, force)
				return err
			})
			if err != nil {
				return err
			}
			if disk.State == admin.DiskDraining {
				return run.Show(subcommand.WithChanged(disk, changed), "%s of %s is draining; `dfs admin disk ls` shows what is left", disk.Dir, server)
			}
			awaitListed(ctx, c, disk)
			return run.Show(subcommand.WithChanged(disk, changed), "%s of %s is removed", disk.Dir, server)
		}),
	}
	command.Flags().BoolVar(&noWait, "no-wait", false, "do not wait until the directory is empty")
	command.Flags().BoolVar(&reduce, "reduce-redundancy", false, "give up replicas that do not fit on the other disks and have a verified copy elsewhere")
	command.Flags().BoolVar(&force, "force", false, "remove a failed disk although it may hold the last replica of chunks")
	return command
}

// awaitRemoved polls until the disk is removed, and prints the progress of its drain. It gives up when an obstacle
// has been reported for --timeout and no chunk has moved in that time.
func awaitRemoved(ctx context.Context, run *subcommand.Run, c *admin.Client, disk admin.Disk, force bool) (admin.Disk, error) {
	var lastNotice time.Time
	lastProgress := time.Now()
	for disk.State != admin.DiskRemoved {
		if err := dfs.Sleep(ctx, drainPoll); err != nil {
			return disk, err
		}
		latest, err := c.DiskState(ctx, disk.Server, disk.Dir)
		if err == nil && latest.State == admin.DiskFailed { // a failed disk is removed only by a repeated request
			latest, err = c.RemoveDisk(ctx, disk.Server, disk.Dir, force)
		}
		obstacle := latest.Problem
		switch {
		case dfs.CodeOf(err) == dfs.Unavailable: // the server may be restarting: go on with the last known state
			latest = disk
			obstacle = dfs.MessageOf(err)
		case err != nil:
			return disk, err
		case latest.State == admin.DiskInService:
			return disk, dfs.Errorf(dfs.Conflict, "the removal of %s was canceled: it is in service again", disk.Dir)
		case latest.State == admin.DiskFailed:
			obstacle = "the NameNodes do not know yet which chunks were lost with it"
		}
		if obstacle == "" || latest.Chunks < disk.Chunks {
			lastProgress = time.Now()
		}
		disk = latest
		if time.Since(lastProgress) > run.Timeout {
			return disk, dfs.Errorf(dfs.Conflict, "%s is not removed yet: %s; a drain goes on by itself, and this command can be repeated", disk.Dir, obstacle)
		}
		if disk.State == admin.DiskDraining && time.Since(lastNotice) >= drainNoticeInterval {
			lastNotice = time.Now()
			run.Notice(drainProgress(disk, obstacle))
		}
	}
	return disk, nil
}

func drainProgress(disk admin.Disk, obstacle string) string {
	progress := fmt.Sprintf("%s still holds %d chunks (%s)", disk.Dir, disk.Chunks, health.Size(disk.Bytes))
	if obstacle != "" {
		progress += "; the drain is held up: " + obstacle
	}
	return progress
}

// awaitListed waits until the cluster's status lists an added disk, or no longer lists a removed one, so that the
// next command sees the change. It gives up silently, because the change has been made in any case.
func awaitListed(ctx context.Context, c *admin.Client, disk admin.Disk) {
	ctx, cancel := context.WithTimeout(ctx, listedTimeout)
	defer cancel()
	isListed := func(n health.DataNode) bool {
		return n.ID == disk.Server && slices.ContainsFunc(n.Disks, func(d health.Disk) bool { return d.Dir == disk.Dir })
	}
	wantListed := disk.State != admin.DiskRemoved
	for {
		status, err := c.Status(ctx)
		if err != nil || slices.ContainsFunc(status.DataNodes, isListed) == wantListed {
			return
		}
		if dfs.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}
