package admin

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// confirmTimeout is how long a disk may take to show that it works.
const confirmTimeout = 5 * time.Second

// checkRemainingReplicas runs before a dead disk or DataNode, which leaving names, is given up for good. The leader
// still counts replicas for some time after their disk or DataNode has failed, so its counts may be too high. This
// function therefore asks each DataNode to probe its disks, and refuses if a chunk is readable only thanks to
// DataNodes that cannot confirm theirs.
func (c *Client) checkRemainingReplicas(ctx context.Context, status *health.Status, leaving string) error {
	inDoubt := make([]bool, len(status.DataNodes))
	var asking sync.WaitGroup
	for i, node := range status.DataNodes {
		if node.State != StateDown {
			asking.Go(func() { inDoubt[i] = !c.confirmsDisks(ctx, node) })
		}
	}
	asking.Wait()
	var doubted []string
	for i, node := range status.DataNodes {
		if inDoubt[i] {
			doubted = append(doubted, node.ID)
		}
	}
	if len(doubted) == 0 {
		return nil
	}
	count, err := c.UnreadableWithout(ctx, doubted, nil)
	if err != nil || count == 0 {
		return err
	}
	return c.session.Result(dfs.Errorf(dfs.Conflict, "%s may hold the last good replica of chunks: %d depend on %s, whose disks cannot be confirmed now; see 'dfs status', and try again",
		leaving, count, strings.Join(doubted, ", ")))
}

// checkForget is checkRemainingReplicas for a DataNode that is down and has chunks.
func (c *Client) checkForget(ctx context.Context, id string) error {
	status, err := c.Status(ctx)
	if err != nil {
		return err
	}
	hasChunks := func(node health.DataNode) bool {
		return node.ID == id && node.State == StateDown && node.Chunks > 0 && node.Service != StateDrained
	}
	if !slices.ContainsFunc(status.DataNodes, hasChunks) {
		return nil
	}
	return c.checkRemainingReplicas(ctx, &status, id)
}

// confirmsDisks tells whether the leader's view of a DataNode's disks is up to date.
func (c *Client) confirmsDisks(ctx context.Context, node health.DataNode) bool {
	if node.State != StateUp || node.Unreported || len(node.Disks) == 0 {
		return false
	}
	return !slices.ContainsFunc(node.Disks, func(disk health.Disk) bool { return !c.confirmsDisk(ctx, node.ID, disk) })
}

func (c *Client) confirmsDisk(ctx context.Context, node string, disk health.Disk) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	reply, err := c.askAboutDisk(ctx, node, protocol.NodeRemoveDisk, protocol.RemoveDiskRequest{Dir: disk.Dir, ReportOnly: true})
	if code := dfs.CodeOf(err); code == dfs.Invalid || code == dfs.NotFound { // the status has a relative or shortened path
		return disk.Reason != "silent" && !disk.Loading
	}
	return err == nil && !disk.Loading && !reply.InDoubt && (reply.State != DiskFailed || reply.LossReported)
}
