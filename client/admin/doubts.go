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

// checkRemainingReplicas guards the step of giving up a dead disk or DataNode for good; leaving is its name, for the
// error message. The leader still counts replicas for some time after their disk or DataNode has failed, so its counts
// may be too high. This function therefore asks each DataNode to probe its disks, and returns an error if a chunk is
// readable only thanks to DataNodes that cannot confirm their disks.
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

// checkForget runs checkRemainingReplicas if the DataNode is down and may still hold chunks that are needed.
func (c *Client) checkForget(ctx context.Context, id string) error {
	status, err := c.Status(ctx)
	if err != nil {
		return err
	}
	isDownWithChunks := func(node health.DataNode) bool {
		holdsChunks := node.Chunks > 0 && node.Service != StateDrained
		return node.ID == id && node.State == StateDown && holdsChunks
	}
	if !slices.ContainsFunc(status.DataNodes, isDownWithChunks) {
		return nil
	}
	return c.checkRemainingReplicas(ctx, &status, id)
}

// confirmsDisks tells whether the leader's view of a DataNode's disks is up to date.
func (c *Client) confirmsDisks(ctx context.Context, node health.DataNode) bool {
	if node.State != StateUp || node.Unreported || len(node.Disks) == 0 {
		return false
	}
	for _, disk := range node.Disks {
		if !c.confirmsDisk(ctx, node.ID, disk) {
			return false
		}
	}
	return true
}

// confirmsDisk probes a disk, with a removal request that only reports. It tells whether the leader's count of the
// replicas on that disk can be trusted.
func (c *Client) confirmsDisk(ctx context.Context, node string, disk health.Disk) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	reply, err := c.askAboutDisk(ctx, node, protocol.NodeRemoveDisk, protocol.RemoveDiskRequest{Dir: disk.Dir, ReportOnly: true})
	if code := dfs.CodeOf(err); code == dfs.Invalid || code == dfs.NotFound {
		// The status has a relative or shortened path, which the DataNode does not know. Judge by the status alone.
		return disk.Reason != "silent" && !disk.Loading
	}
	if err != nil || disk.Loading {
		return false
	}
	unreportedLoss := reply.State == DiskFailed && !reply.LossReported
	return !reply.InDoubt && !unreportedLoss
}
