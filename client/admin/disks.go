package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// The states of a Disk.
const (
	DiskInService = "in_service"
	DiskDraining  = "draining"
	DiskFailed    = "failed" // it cannot be read, so it cannot be drained
	DiskRemoved   = "removed"
)

// Disk is a data directory of a server, as that server reports it. Client.Status lists the disks of all servers.
type Disk struct {
	Server  string `json:"server"`
	Dir     string `json:"dir"`
	Kind    string `json:"kind,omitempty"` // ssd or hdd
	State   string `json:"state"`
	Chunks  int64  `json:"chunks"` // that it holds
	Bytes   int64  `json:"bytes"`
	Problem string `json:"problem,omitempty"` // why its drain is held up
}

// AddDisk makes a running server use another directory, which must be empty and belong to the server's user. dir may
// end in :ssd or :hdd. If the directory is in use already, AddDisk cancels its drain and corrects its kind. If the
// directory has failed, the server tries it again.
func (c *Client) AddDisk(ctx context.Context, server, dir string) (Disk, error) {
	reply, err := c.askAboutDisk(ctx, server, protocol.NodeAddDisk, protocol.AddDiskRequest{Dir: dir})
	return diskOf(server, reply), err
}

// RemoveDisk begins to move the chunks of a directory to the server's other disks, and does not wait: the server
// removes the directory when it is empty. It is refused if those disks lack the free space.
//
// A directory that has failed is removed at once, unless it may hold the last replica of a chunk: that is, while
// some chunk has no live replica, or only one on a disk that does not respond. force skips this check. If the
// NameNodes do not know yet what the directory held, the state stays DiskFailed, and the caller must repeat the
// call.
func (c *Client) RemoveDisk(ctx context.Context, server, dir string, force bool) (Disk, error) {
	return c.removeDisk(ctx, server, protocol.RemoveDiskRequest{Dir: dir, Abandon: force})
}

// RemoveDiskReducingRedundancy is RemoveDisk for a server whose other disks may lack the free space. The server
// gives up the replicas that do not fit, each after another server has read its own copy. They are re-replicated
// when there is free space. If the server restarts meanwhile, repeat the call.
func (c *Client) RemoveDiskReducingRedundancy(ctx context.Context, server, dir string, force bool) (Disk, error) {
	return c.removeDisk(ctx, server, protocol.RemoveDiskRequest{Dir: dir, Abandon: force, ReduceRedundancy: true})
}

// removeDisk sends the request. If the server responds that the disk has failed and that the NameNodes know which
// replicas it held, removeDisk checks that no chunk depends on the disk, and then asks again with Abandon.
func (c *Client) removeDisk(ctx context.Context, server string, request protocol.RemoveDiskRequest) (Disk, error) {
	reply, err := c.askAboutDisk(ctx, server, protocol.NodeRemoveDisk, request)
	mayAbandon := reply.State == DiskFailed && reply.LossReported
	if err != nil || !mayAbandon {
		return diskOf(server, reply), err
	}
	status, err := c.Status(ctx)
	if err != nil {
		return Disk{}, err
	}
	// Fsck alone is not enough, because it may still count replicas on other disks that have just failed.
	if err := c.checkRemainingReplicas(ctx, &status, reply.Dir+" of "+server); err != nil {
		return Disk{}, err
	}
	report, err := c.Fsck(ctx)
	if err != nil {
		return Disk{}, err
	}
	if report.Missing > 0 {
		return Disk{}, dfs.Errorf(dfs.Conflict, "%s of %s cannot be read, and may hold the last replica of chunks: %d have no live one, and 'dfs fsck' lists their files; mount the disk, or give it up with --force", reply.Dir, server, report.Missing)
	}
	reply, err = c.askAboutDisk(ctx, server, protocol.NodeRemoveDisk, protocol.RemoveDiskRequest{Dir: request.Dir, Abandon: true})
	return diskOf(server, reply), err
}

// DiskState returns the state of a directory, even if it has been removed. It uses the route of RemoveDisk, but
// changes nothing.
func (c *Client) DiskState(ctx context.Context, server, dir string) (Disk, error) {
	reply, err := c.askAboutDisk(ctx, server, protocol.NodeRemoveDisk, protocol.RemoveDiskRequest{Dir: dir, ReportOnly: true})
	return diskOf(server, reply), err
}

func (c *Client) askAboutDisk(ctx context.Context, server string, route protocol.Route, request any) (reply protocol.DiskReply, err error) {
	err = c.askDataNode(ctx, server, route, leader.Request{Body: request, Out: &reply, TryTimeout: protocol.DiskChangeTimeout})
	return reply, err
}

func diskOf(server string, r protocol.DiskReply) Disk {
	return Disk{Server: server, Dir: r.Dir, Kind: r.Kind, State: r.State, Chunks: r.Chunks, Bytes: r.Bytes, Problem: r.Problem}
}
