package namespace

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// createFile begins an upload.
func (n *Namespace) createFile(c *api.Request) (api.Reply, error) {
	var request protocol.CreateRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	n.applyChunkSize(&request)
	command, err := beginCommand(c, &request)
	if err := cmp.Or(err, n.checkLock(request.Conditions)); err != nil {
		return api.Reply{}, err
	}
	fileSize, err := n.sizeToStore(c, command.Conditions.Target(command.Path))
	if err != nil {
		return api.Reply{}, err
	}
	if request.Replication == nil && !request.Editing {
		command.Replication = n.defaultReplication(command.Path, command.Conditions)
	}
	result, err, known := n.State.Remembered(c.RequestInfo(), command)
	if !known { // not a retry whose result is remembered
		if err = cmp.Or(n.mayBegin(c, command), n.mayAllocate(0, int(request.NumChunks))); err == nil {
			command.Targets, err = n.place(c, plan.PlaceRequest{
				Chunks: int(request.NumChunks), ChunkSize: spaceFor(&request, command.ChunkSize),
				Replication: command.Replication, Exclude: request.Exclude, FileSize: fileSize,
			}, request.Replication != nil, false)
		}
		if err != nil {
			return api.Reply{}, err
		}
		// If the NameNode has no space, the put that follows would fail too. So skip handOut, and let Propose report
		// that.
		if request.Single && len(command.Targets) == 1 && n.State.CheckSpace() == nil {
			if response, done, err := n.handOut(c, command); done {
				return response, err
			}
		}
		result, err = n.State.Propose(c.Context(), n.withReplication(command, request.Replication), c.RequestInfo())
	}
	if err != nil {
		return api.Reply{}, err
	}
	return n.allocation(c, result)
}

// sizeToStore returns how many bytes a new upload is certain to store, or 0.
func (n *Namespace) sizeToStore(c *api.Request, target dfs.Path) (int64, error) {
	text := c.Header.Get(protocol.HeaderFileSize)
	if text == "" || target.IsZero() {
		return 0, nil
	}
	size, err := strconv.ParseInt(text, 10, 64)
	if err != nil || size < 0 {
		return 0, dfs.Errorf(dfs.Invalid, "%s is a number of bytes, not %.40q", protocol.HeaderFileSize, text)
	}
	if r := n.reductionAt(c, target); r != nil && (r.Compress || r.Dedup) {
		return 0, nil
	}
	return size, nil
}

// applyChunkSize gives the setting chunk-size to a file that may be large, and whose client has
// chosen no size. That client has counted chunks of the default size, and needs fewer now.
func (n *Namespace) applyChunkSize(request *protocol.CreateRequest) {
	if request.ChunkSize != nil || request.Single || request.NumChunks == 1 {
		return
	}
	size := n.Settings().Number(clusterconfig.ChunkSize)
	if size <= dfs.DefaultChunkSize || checkCount(request.NumChunks, request.Exclude) != nil {
		return
	}
	request.ChunkSize = &size
	request.NumChunks = (request.NumChunks*dfs.DefaultChunkSize + size - 1) / size // rounded up
}

// mayBegin refuses an upload that the caller may not begin, before space is reserved for it.
func (n *Namespace) mayBegin(c *api.Request, command *fsm.BeginUpload) error {
	return n.State.Confirmed(c.Context(), func() error {
		return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error { return v.Permit(command) })
	})
}

// spaceFor is how many bytes a DataNode must have free for a chunk. A Single file is a small one (putfile.go), so it
// needs only a block, and not a chunk of the full size.
func spaceFor(request *protocol.CreateRequest, chunkSize int64) int64 {
	if request.Single {
		return min(chunkSize, dfs.BlockSize)
	}
	return chunkSize
}

// beginCommand checks what was asked for and fills in the defaults.
func beginCommand(c *api.Request, request *protocol.CreateRequest) (*fsm.BeginUpload, error) {
	p := parser{request: c}
	command := &fsm.BeginUpload{Path: p.path(request.Path), Overwrite: request.Overwrite, Conditions: p.conditions(request.Conditions)}
	var err error
	command.Replication, command.ChunkSize, err = orDefaults(request.Replication, request.ChunkSize)
	if err = cmp.Or(p.err, err); err != nil {
		return nil, err
	}
	return command, checkCount(request.NumChunks, request.Exclude)
}

// orDefaults checks what a caller may leave to the cluster.
func orDefaults(wanted *int, size *int64) (replication int, chunkSize int64, err error) {
	replication, chunkSize = dfs.DefaultReplication, dfs.DefaultChunkSize
	if wanted != nil {
		replication = *wanted
	}
	if size != nil {
		chunkSize = *size
	}
	if err := dfs.CheckReplication(replication); err != nil {
		return 0, 0, err
	}
	return replication, chunkSize, dfs.CheckChunkSize(chunkSize)
}

func checkCount(count int64, exclude []dfs.NodeID) error {
	switch {
	case count < 0:
		return dfs.Errorf(dfs.Invalid, "num_chunks is %d; it cannot be negative", count)
	case count > dfs.MaxChunksPerAllocation:
		return dfs.Errorf(dfs.TooLarge, "num_chunks is %d; at most %d can be asked for at once, more with POST /uploads/{id}/chunks", count, dfs.MaxChunksPerAllocation)
	case len(exclude) > 1024:
		return dfs.Errorf(dfs.TooLarge, "exclude lists %d DataNodes; at most 1024 are allowed", len(exclude))
	}
	return nil
}

// place chooses DataNodes for chunks. A replication that the caller asked for
// by number must be one that the registered nodes can give; the default makes
// do with fewer, and the missing replicas are made when there are more nodes.
func (n *Namespace) place(c *api.Request, request plan.PlaceRequest, explicit, moving bool) (targets [][]fsm.NodeNum, err error) {
	err = n.State.Confirmed(c.Context(), func() error {
		l := n.Leading()
		if l == nil {
			return api.NotLeader()
		}
		if request.Chunks > 0 {
			var failed error
			targets, failed = n.placeAroundSlow(l, request, moving)
			// A caller that excludes DataNodes asks again without that, which is quicker than to wait for others.
			if errors.Is(failed, plan.ErrNotReady) && len(request.Exclude) == 0 {
				return failed // it is temporary
			}
			if failed != nil {
				return member.Final{Err: n.namingTrash(c, failed)}
			}
		}
		if explicit {
			return n.enoughNodes(request.Replication)
		}
		return nil
	})
	return targets, err
}

// allocation describes the chunks that a command allocated.
func (n *Namespace) allocation(c *api.Request, result fsm.Result) (api.Reply, error) {
	var upload fsm.Upload
	var nodes []fsm.Node
	err := n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
		upload, err = v.Upload(result.Upload)
		nodes = s.Nodes()
		return err
	})
	if err != nil {
		return api.Reply{}, err
	}
	end := result.First + dfs.ChunkID(result.Count) // the command's chunks have consecutive IDs
	upload.Allocated = slices.DeleteFunc(upload.Allocated, func(a fsm.Allocation) bool { return a.ID < result.First || a.ID >= end })
	response := n.describe(c, &upload, nodes)
	response.UploadID = upload.ID
	return api.Created(response), nil
}

// describe says what is to be known of an upload, with all its chunks.
func (n *Namespace) describe(c *api.Request, upload *fsm.Upload, nodes []fsm.Node) protocol.Allocation {
	locate := newLocator(nodes)
	response := protocol.Allocation{
		Path: c.Shown(upload.Path), ChunkSize: upload.ChunkSize, Replication: upload.Replication,
		MinReplicas: dfs.MinReplicas(n.durable(upload.Replication, upload)), ExpiresIn: max(1, int64(leader.UploadLife(n.Settings(), upload.Stored).Seconds())),
		Chunks: make([]protocol.AllocatedChunk, 0, len(upload.Allocated)),
	}
	if !upload.Target.IsZero() {
		response.Reduction = n.reductionAt(c, upload.Target)
	}
	for _, a := range upload.Allocated {
		targets := c.AccessTokens.Targets(locate.targets(a.ID, a.Targets), accesstoken.Scope{Operation: accesstoken.Write, Chunk: a.ID, MaxSize: upload.ChunkSize})
		response.Chunks = append(response.Chunks, protocol.AllocatedChunk{ID: a.ID, Targets: targets})
	}
	return response
}

// addChunks allocates more chunks for an upload, or with none just keeps the upload alive.
func (n *Namespace) addChunks(c *api.Request) (api.Reply, error) {
	id, err := c.UploadID()
	if err != nil {
		return api.Reply{}, err
	}
	var request protocol.AddChunksRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := checkCount(request.NumChunks, request.Exclude); err != nil {
		return api.Reply{}, err
	}
	command := &fsm.AddChunks{Upload: id}
	result, err, known := n.State.Remembered(c.RequestInfo(), command)
	if !known {
		if command.Targets, err = n.placeMore(c, id, &request); err != nil {
			return api.Reply{}, err
		}
		result, err = n.State.Propose(c.Context(), command, c.RequestInfo())
	}
	if err != nil {
		return api.Reply{}, err
	}
	return n.allocation(c, result)
}

func (n *Namespace) placeMore(c *api.Request, id dfs.UploadID, request *protocol.AddChunksRequest) ([][]fsm.NodeNum, error) {
	upload, err := n.openUpload(c, id)
	if err == nil {
		err = n.mayAllocate(id, int(request.NumChunks))
	}
	if err != nil {
		return nil, err
	}
	return n.place(c, plan.PlaceRequest{
		Chunks: int(request.NumChunks), ChunkSize: upload.ChunkSize,
		Replication: upload.Replication, Exclude: request.Exclude,
	}, false, upload.Stored)
}

// mayAllocate refuses at once what Apply would refuse: what nobody can have should
// not cost a log entry.
func (n *Namespace) mayAllocate(id dfs.UploadID, count int) (err error) {
	n.State.Read(func(s *fsm.State) { err = s.MayAllocate(id, count) })
	return err
}

// openUpload finds an upload of the caller, or makes sure that there is none.
func (n *Namespace) openUpload(c *api.Request, id dfs.UploadID) (upload fsm.Upload, err error) {
	err = n.State.Confirmed(c.Context(), func() (err error) {
		upload, err = n.upload(c, id)
		return err
	})
	return upload, err
}

// upload finds an upload of the caller in a state that may be stale.
func (n *Namespace) upload(c *api.Request, id dfs.UploadID) (upload fsm.Upload, err error) {
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		upload, err = v.Upload(id)
		return err
	})
	return upload, err
}

// commitUpload makes the file appear, after its chunks were seen where the
// caller says they are.
func (n *Namespace) commitUpload(c *api.Request) (api.Reply, error) {
	id, err := c.UploadID()
	if err != nil {
		return api.Reply{}, err
	}
	var request protocol.CommitRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if len(request.Chunks) > dfs.MaxChunksPerFile {
		return api.Reply{}, dfs.Errorf(dfs.TooLarge, "the commit names %d chunks; a file has at most %d, so choose a larger chunk size", len(request.Chunks), dfs.MaxChunksPerFile)
	}
	result, err := n.commitOnce(c, id, &fsm.Commit{}, func() (fsm.Result, error) { return n.commit(c, id, &request) })
	if err != nil {
		return api.Reply{}, err
	}
	return n.committed(c, result), nil
}

// committed builds the response to a commit. A repeated response says where the file is now, so the path is left out
// unless the caller may add files there.
func (n *Namespace) committed(c *api.Request, result fsm.Result) api.Reply {
	c.RecordObject("", result.Version)
	path, unreachable := dfs.ParsePath(result.Path) // fails if the result has no path
	if unreachable == nil {
		c.Paths = append(c.Paths, path)
	} else {
		path = dfs.Root
	}
	if n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error { return v.Authorize(dfs.RightAdd, path) }) != nil {
		result.Path = ""
	}
	return api.OK(protocol.CommitReply{Path: c.Shown(result.Path), Size: result.Size, Version: result.ID, VersionID: result.Version})
}

func (n *Namespace) commit(c *api.Request, id dfs.UploadID, request *protocol.CommitRequest) (fsm.Result, error) {
	if err := n.checkLock(request.Conditions); err != nil {
		return fsm.Result{}, err
	}
	last, short, err := n.sealUpload(c, id, request)
	if err != nil {
		return fsm.Result{}, err
	}
	result, err := n.State.Propose(c.Context(), last, c.RequestInfo())
	if err == nil {
		n.index(result.Path) // for deduplication
	}
	if short || len(request.Adopt) > 0 { // chunks adopted from another file may lack replicas too
		n.unsettle() // has the leader scan for repairs
	}
	return result, err
}

func (n *Namespace) abortUpload(c *api.Request) (api.Reply, error) {
	id, err := c.UploadID()
	if err != nil {
		return api.Reply{}, err
	}
	if _, err := n.State.Propose(c.Context(), &fsm.AbortUpload{Upload: id}, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	return api.OK(protocol.Empty{}), nil
}
