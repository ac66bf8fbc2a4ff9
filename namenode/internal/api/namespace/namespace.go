package namespace

import (
	"context"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/webhooks"
)

// DataNodeClient sends the requests to DataNodes that verify a commit.
type DataNodeClient interface {
	// Stat asks which of at most MaxChunksPerReport chunks the DataNode holds. It ends by itself, in bounded time.
	Stat(node fsm.Node, ids []dfs.ChunkID) (Holding, error)
	// Await is Stat for one chunk that the DataNode is to wait for.
	Await(ctx context.Context, node fsm.Node, id dfs.ChunkID) (Holding, error)
	// Contents has the DataNode read chunks. It ends in bounded time.
	Contents(ctx context.Context, node fsm.Node, request protocol.ContentRequest) (protocol.ContentReply, error)
}

// Config is what the handlers need.
type Config struct {
	api.Backend
	Guard     *api.Guard
	Webhooks  *webhooks.Webhooks // is told of reads that a notification rule or a listener wants
	DataNodes DataNodeClient
}

// Namespace serves the requests for files, directories, and the chunks in them.
type Namespace struct {
	Config
	commits      commitLocks   // one commit of an upload at a time
	nodeRequests nodeRequests  // the queries to DataNodes, which commits share
	slow         slowNodes     // DataNodes that get no new chunks for now
	workers      batch.Workers // run the queries to DataNodes
}

// New returns a Namespace; Close ends it.
func New(config Config) *Namespace {
	n := &Namespace{Config: config}
	n.nodeRequests.start, n.nodeRequests.ask = n.workers.Start, n.timedStat
	return n
}

// Close waits for the queries to DataNodes that are under way, and starts no more.
func (n *Namespace) Close() { n.workers.Close() }

// Endpoints returns the routes of this package with their handlers. The Namespace must come from New.
func (n *Namespace) Endpoints() []api.Endpoint {
	return []api.Endpoint{
		{Route: protocol.CreateFile, Serve: n.createFile},
		{Route: protocol.PutFile, Serve: n.putFile},
		{Route: protocol.GetFile, Serve: n.getFile},
		{Route: protocol.Relocate, Serve: n.relocate},
		{Route: protocol.DeleteFile, Serve: n.deleteFile},
		{Route: protocol.AddChunks, Serve: n.addChunks},
		{Route: protocol.CommitUpload, Serve: n.commitUpload},
		{Route: protocol.ExamineChunk, Serve: n.examineChunk},
		{Route: protocol.ClaimChunk, Serve: n.claimChunk},
		{Route: protocol.FindHolders, Serve: n.findHolders},
		{Route: protocol.AbortUpload, Serve: n.abortUpload},
		{Route: protocol.Stat, Serve: n.stat},
		{Route: protocol.List, Serve: n.list},
		{Route: protocol.Mkdir, Serve: n.mkdir},
		{Route: protocol.Rename, Serve: n.rename},
		{Route: protocol.SetReplication, Serve: n.setReplication},
		{Route: protocol.Delete, Serve: change(n, deleteCommand, nil)},
		{Route: protocol.Copy, Serve: change(n, copyCommand, copyReply)},
		{Route: protocol.SetAttributes, Serve: change(n, setAttributesCommand, nil)},
		{Route: protocol.Symlink, Serve: change(n, symlinkCommand, nil)},
		{Route: protocol.Link, Serve: change(n, linkCommand, nil)},
		{Route: protocol.WriteFile, Serve: n.write},
		{Route: protocol.CreateBucket, Serve: n.createBucket},
		{Route: protocol.GetBucketAccess, Serve: n.getBucketAccess},
		{Route: protocol.SetBucketAccess, Serve: n.setBucketAccess},
		{Route: protocol.SetQuota, Serve: change(n, setQuotaCommand, nil)},
		{Route: protocol.AddSnapshot, Serve: change(n, addSnapshotCommand, nil)},
		{Route: protocol.RemoveSnapshot, Serve: change(n, removeSnapshotCommand, nil)},
		{Route: protocol.SetSchedule, Serve: change(n, scheduleCommand, nil)},
		{Route: protocol.ReportOffsite, Serve: change(n, reportOffsiteCommand, nil)},
		{Route: protocol.GetSettings, Serve: n.getSettings},
		{Route: protocol.ListAliases, Serve: n.listAliases},
		{Route: protocol.Export, Serve: n.export},
		{Route: protocol.ReportOutcome, Serve: change(n, reportOutcomeCommand, nil)},
		{Route: protocol.RestoreVersion, Serve: change(n, n.restoreVersionCommand, objectReply[protocol.RestoreVersionRequest])},
		{Route: protocol.RestoreSettings, Serve: change(n, n.restoreSettingsCommand, nil)},
		{Route: protocol.Restore, Serve: change(n, restoreCommand, nil)},
		{Route: protocol.EmptyTrash, Serve: change(n, emptyTrashCommand, nil)},
		{Route: protocol.TakeLease, Serve: change(n, takeLeaseCommand, tokenReply)},
		{Route: protocol.RenewLease, Serve: change(n, n.renewLeaseCommand, nil)},
		{Route: protocol.EndLease, Serve: change(n, endLeaseCommand, nil)},
		{Route: protocol.Pin, Serve: change(n, pinCommand, pinReply)},
		{Route: protocol.Unpin, Serve: change(n, unpinCommand, nil)},
		{Route: protocol.GetLevel, Serve: n.getLevel},
		{Route: protocol.GetBucket, Serve: n.getBucket},
		{Route: protocol.SetBucket, Serve: change(n, n.setBucketCommand, nil)},
		{Route: protocol.GetObject, Serve: n.getObject},
		{Route: protocol.UpdateObject, Serve: change(n, n.updateObjectCommand, objectReply[protocol.UpdateObjectRequest])},
		{Route: protocol.DeleteObject, Serve: change(n, n.deleteObjectCommand, objectReply[protocol.DeleteObjectRequest])},
		{Route: protocol.ListObjects, Serve: n.listObjects},
		{Route: protocol.ListTree, Serve: n.listTree},
		{Route: protocol.GetUsage, Serve: n.getUsage},
		{Route: protocol.SnapshotSizes, Serve: n.snapshotSizes},
		{Route: protocol.Preflight, Serve: n.preflight},
		{Route: protocol.ListTrash, Serve: n.listTrash},
		{Route: protocol.GetPathHistory, Serve: n.getHistory},
		{Route: protocol.ListLocks, Serve: n.listLocks},
		{Route: protocol.Events, Serve: n.events},
		{Route: protocol.NextEvents, Serve: n.nextEvents},
		{Route: protocol.CheckStop, Serve: n.checkStop},
		{Route: protocol.GetPolicy, Serve: n.getPolicy},
		{Route: protocol.SetPolicy, Serve: n.setPolicy},
		{Route: protocol.GetInode, Serve: n.getInode},
		{Route: protocol.ListInodes, Serve: n.listInodes},
		{Route: protocol.Invalidations, Serve: n.invalidations},
		{Route: protocol.MakeNode, Serve: n.makeNode},
		{Route: protocol.LinkName, Serve: n.linkName},
		{Route: protocol.RemoveName, Serve: n.removeName},
		{Route: protocol.MoveName, Serve: n.moveName},
		{Route: protocol.ChangeNode, Serve: n.changeNode},
		{Route: protocol.KeepOpen, Serve: n.keepOpen},
		{Route: protocol.LockFile, Serve: n.lockFile},
		{Route: protocol.Delegate, Serve: n.delegate},
		{Route: protocol.RenewDelegation, Serve: n.renewDelegation},
		{Route: protocol.ApplyOperations, Serve: n.applyOperations},
		{Route: protocol.Fsck, Serve: n.fsck},
		{Route: protocol.ListReplicas, Serve: n.listReplicas},
		{Route: protocol.ListLost, Serve: n.listLost},
		{Route: protocol.MendChunk, Serve: n.mendChunk},
		{Route: protocol.ListKept, Serve: n.listKept},
		{Route: protocol.DropKept, Serve: n.dropKept},
		{Route: protocol.ReleaseGarbage, Serve: n.releaseGarbage},
		api.Batch(&frame.IDs, n.handOutAhead),
		api.Batch(&frame.Put, n.putFiles),
		api.Batch(&frame.PutObject, n.putFiles),
		api.Batch(&frame.Object, n.getObjects),
		api.Batch(&frame.Objects, n.listObjectPages),
		api.Batch(&frame.Get, n.getFiles),
		api.Batch(&frame.Stat, n.statAll),
		api.Batch(&frame.List, n.listAll),
		api.Batch(&frame.Tree, n.listTrees),
	}
}

// requestRepairScan has the next round of repair look at all chunks, if this NameNode leads.
func (n *Namespace) requestRepairScan() {
	if l := n.Leading(); l != nil {
		l.Repair.Unsettle()
	}
}
