package operator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	drainPoll           = 500 * time.Millisecond
	drainNoticeInterval = 2 * time.Second // between two lines on how many chunks are left
	drainStalled        = 5 * time.Second // after this long without progress, fsck is run to find the cause
)

func adminDrain(run *subcommand.Run) *cobra.Command {
	var noWait, force bool
	command := &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all chunks off a server or DataNode",
		Long: `Decommission a DataNode: the cluster copies its chunks to other DataNodes and then
removes them from it. In the meantime it serves reads and gets no new chunks.

A drain is refused if the other DataNodes are too few or too full.
The command waits until the DataNode is empty and reports how many chunks are left.
The drain continues after Ctrl-C and across restarts; undrain cancels it.`,
		Example: "  dfs admin drain host2\n  dfs admin drain --no-wait host2",
		Args:    cobra.ExactArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			drain := c.DrainChecked
			if force {
				drain = c.Drain
			}
			node, changed, err := changeService(ctx, run, c, id, drain)
			if err != nil {
				return err
			}
			if noWait {
				return printNode(run, node, changed, fmt.Sprintf("%s is draining; `dfs nodes` shows when it is drained", id))
			}
			return waitDrained(ctx, run, c, id, changed)
		}),
	}
	command.Flags().BoolVar(&noWait, "no-wait", false, "do not wait until the DataNode is empty")
	command.Flags().BoolVar(&force, "force", false, "start although the drain cannot end until DataNodes or space are added")
	return command
}

func adminUndrain(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "undrain NODE",
		Short:   "Cancel a drain, and put the DataNode back into service",
		Long:    "Put a draining or drained DataNode back into service.",
		Example: "  dfs admin undrain host2",
		Args:    cobra.ExactArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			node, changed, err := changeService(ctx, run, c, id, c.Undrain)
			if err != nil {
				return err
			}
			return printNode(run, node, changed, fmt.Sprintf("%s is in service", id))
		}),
	}
}

// changeService calls change, which begins or cancels the drain of a DataNode. The result changed, which is for
// --json, tells whether that has taken the DataNode out of service or put it back.
func changeService(ctx context.Context, run *subcommand.Run, c *admin.Client, id string, change func(context.Context, string) (admin.Node, error)) (node admin.Node, changed bool, err error) {
	inService := dataNodeState(ctx, c, id, func(n health.DataNode) any { return n.Service == admin.InService })
	changed, err = run.Changes(inService, func() (err error) {
		node, err = change(ctx, id)
		return err
	})
	return node, changed, err
}

func printNode(run *subcommand.Run, node admin.Node, changed bool, sentence string) error {
	if run.JSON {
		return run.PrintJSON(subcommand.WithChanged(node, changed))
	}
	return run.Say("%s", sentence)
}

// waitDrained prints the progress of a drain. It returns when the DataNode is empty, or when the DataNode is down
// and its chunks are fully replicated elsewhere.
func waitDrained(ctx context.Context, run *subcommand.Run, c *admin.Client, id string, changed bool) error {
	w := &drainWatch{Run: run, client: c, id: id, chunksLeft: notPolled}
	for {
		node, done, err := w.poll(ctx)
		switch {
		case ctx.Err() != nil:
			return dfs.Errorf(dfs.Timeout, "%s continues to drain; `dfs admin undrain %s` would put it back into service", id, id)
		case err != nil:
			return err
		case done != "":
			return printNode(run, node, changed, done)
		}
		select {
		case <-ctx.Done():
		case <-time.After(drainPoll):
		}
	}
}

// drainWatch follows the drain of one DataNode, and prints its progress or why it has stalled.
type drainWatch struct {
	*subcommand.Run
	client       *admin.Client
	id           string
	chunksLeft   int64     // on the DataNode at the last poll, or notPolled
	lastProgress time.Time // when chunksLeft last changed
	lastReport   time.Time // when a notice was last printed, or fsck was last run
	stallReason  string    // the cause of a stall that was printed last
}

// notPolled is the value of drainWatch.chunksLeft before the first poll.
const notPolled = -1

// poll reads the DataNode's state once. At most once per drainNoticeInterval, it also prints the progress, or looks
// for the cause of a stall. done is "" while the drain goes on, and then the sentence that announces its end.
func (w *drainWatch) poll(ctx context.Context) (node admin.Node, done string, err error) {
	nodes, err := w.client.Nodes(ctx)
	if err != nil {
		return node, "", err
	}
	at := slices.IndexFunc(nodes, func(n admin.Node) bool { return n.ID == w.id })
	if at < 0 {
		return node, "", dfs.Errorf(dfs.NotFound, "there is no DataNode %s any more", w.id)
	}
	node = nodes[at]
	switch node.Service {
	case admin.StateDrained:
		return node, fmt.Sprintf("%s is empty and can be shut down", w.id), nil
	case admin.InService:
		return node, "", dfs.Errorf(dfs.Conflict, "%s has been put back into service by someone else", w.id)
	}
	now := time.Now()
	moved := node.Chunks != w.chunksLeft
	if moved {
		w.chunksLeft = node.Chunks
		w.lastProgress = now
	}
	if now.Sub(w.lastReport) < drainNoticeInterval {
		return node, "", nil
	}
	stalled := now.Sub(w.lastProgress) >= drainStalled
	switch {
	case stalled || node.State == admin.StateDown:
		done, err = w.diagnose(ctx, now, &node)
		return node, done, err
	case moved && node.Chunks > 0:
		w.notify(now, fmt.Sprintf("%s left", chunks(node.Chunks)))
	}
	return node, "", nil
}

// diagnose runs fsck to find out why no chunks move, and prints the cause if it is new. It sets done, as poll does,
// if the DataNode is down and no longer needed.
func (w *drainWatch) diagnose(ctx context.Context, now time.Time, node *admin.Node) (done string, err error) {
	report, err := w.client.Fsck(ctx)
	if err != nil {
		return "", err
	}
	if node.State == admin.StateDown && !needs(&report, w.id) {
		return fmt.Sprintf("%s is down, and its chunks are fully re-replicated: it can stay off", w.id), nil
	}
	if reason := whyStalled(&report, node); reason != w.stallReason {
		w.stallReason = reason
		w.notify(now, reason)
	}
	w.lastReport = now // delays the next fsck, which scans all chunks
	return "", nil
}

func (w *drainWatch) notify(now time.Time, text string) {
	w.lastReport = now
	w.Notice(fmt.Sprintf("%s: %s", w.id, text))
}

// needs tells whether the cluster may still need a DataNode that is down: an under-replicated chunk has a replica
// there, or the report is truncated and so cannot rule that out.
func needs(report *admin.Report, id string) bool {
	return report.Truncated || slices.ContainsFunc(report.Problems, func(p admin.Problem) bool {
		return len(p.Live) < p.Wanted && slices.Contains(p.Lost, id)
	})
}

// whyStalled says why the drain of a DataNode makes no progress, judging by a report of fsck.
func whyStalled(report *admin.Report, node *admin.Node) string {
	const abandoned = "; an abandoned upload ends after upload-expiry, by default an hour"
	var stuck int64   // chunks of this DataNode that no other DataNode can take
	var action string // what the cluster is doing about the first of its chunks that is not stuck
	for i := range report.Problems {
		p := &report.Problems[i]
		if !slices.Contains(p.Live, node.ID) && !slices.Contains(p.Lost, node.ID) {
			continue
		}
		if p.Stuck {
			stuck++
		} else if action == "" {
			action = p.Action
		}
	}
	switch {
	case stuck == 1:
		return "1 chunk needs a DataNode with free space that does not hold it: start another, or lower its replication with dfs setrep"
	case stuck > 1:
		return chunks(stuck) + " need a DataNode with free space that does not hold them: start another, or lower their replication with dfs setrep"
	case action != "":
		return chunks(node.Chunks) + " left; " + action
	case report.Truncated:
		return chunks(node.Chunks) + " left; dfs fsck shows what else is pending"
	case node.Chunks > 0 && report.KeptAside > 0:
		return chunks(node.Chunks) + " left; chunks that are retained after a restore or a recovery are not moved, and block the drain until you delete them: see dfs admin kept"
	case node.Chunks > 0:
		return chunks(node.Chunks) + " left, which belong to deleted files and to unfinished uploads" + abandoned
	}
	return "no chunk is left; uploads that started earlier may still add some" + abandoned
}

func chunks(count int64) string { return plural(count, "chunk") }

func plural(count int64, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}
