package namespace

import (
	"cmp"
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// A small file costs one log entry. The leader hands out a chunk ID that it has reserved in advance, the client stores
// the chunk, and PutFile then creates the file. The pool is the upload that owns the reserved IDs, and the claim
// proves that an ID was handed out to this caller.

// handOut serves an upload of a single chunk from leader.Stock, the chunk IDs that the leader has reserved in
// advance. That needs no log entry. It rejects what Apply would reject. If the stock is empty, inStock is false, and
// the caller proposes an ordinary upload.
func (n *Namespace) handOut(c *api.Request, command *fsm.BeginUpload) (_ protocol.Allocation, inStock bool, err error) {
	l := n.Leading()
	if l == nil {
		return protocol.Allocation{}, false, api.NotLeader()
	}
	targets := command.Targets[0]
	var base uint64 // the version of the file that will be replaced; 0 for none
	var pool dfs.UploadID
	var id dfs.ChunkID
	var nodes []fsm.Node
	err = n.State.Confirmed(c.Context(), func() error {
		return n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
			if base, err = v.Base(command); err != nil {
				return err
			}
			pool, id, inStock = l.Stock.Take(s, targets, command.ChunkSize)
			nodes = s.Nodes()
			return nil
		})
	})
	if err != nil || !inStock {
		return protocol.Allocation{}, false, err
	}
	allocation := n.describe(c, &fsm.Upload{ // the upload that the command would have begun
		Path: command.Path.String(), Target: command.Conditions.Target(command.Path),
		Replication: command.Replication, ChunkSize: command.ChunkSize,
		Allocated: []fsm.Allocation{{ID: id, Targets: targets}},
	}, nodes)
	allocation.Pool, allocation.Base = pool, base
	allocation.Claim = c.AccessTokens.Claim(c.Claimant(), pool, id)
	allocation.ExpiresIn = max(1, int64(l.Stock.Life().Seconds()))
	return allocation, true, nil
}

// handOutAhead hands out chunks in stock for files whose paths are not known yet. Whether a file may be made is
// checked when it is put.
func (n *Namespace) handOutAhead(c *api.Request, items []api.Item[int, frame.Reserved]) error {
	l := n.Leading()
	if l == nil {
		return api.NotLeader()
	}
	var locate locator
	err := n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error {
		if !v.Anywhere(dfs.RightAdd) {
			return dfs.Errorf(dfs.Forbidden, "key %s may add no file anywhere; it needs a grant add or write", v.Key())
		}
		locate = newLocator(s.Nodes())
		return nil
	})
	if err = cmp.Or(err, n.State.CheckSpace()); err != nil {
		return err
	}
	for i := range items {
		replication := cmp.Or(*items[i].Args, dfs.DefaultReplication)
		items[i].Response, items[i].Err = n.reserve(c, l, locate, replication)
	}
	return nil
}

// reserve places one chunk, and takes a reserved ID for it. If there is none, frame.ErrAlone has the client send a
// plain request.
func (n *Namespace) reserve(c *api.Request, l *leader.Leader, locate locator, replication int) (r frame.Reserved, err error) {
	request := plan.PlaceRequest{Chunks: 1, ChunkSize: dfs.BlockSize, Replication: replication}
	placement, err := n.placeAroundSlow(l, request, nothingStored)
	if err != nil {
		return r, n.namingTrash(c, err)
	}
	targets := placement[0]
	var inStock bool
	n.State.Read(func(s *fsm.State) { r.Pool, r.ID, inStock = l.Stock.TakeAhead(s, targets) })
	if !inStock {
		return r, frame.ErrAlone
	}
	r.Replication = replication
	r.Claim = c.AccessTokens.Claim(c.Claimant(), r.Pool, r.ID)
	scope := accesstoken.Scope{Operation: accesstoken.Write, Chunk: r.ID, MaxSize: frame.MaxReserved}
	r.Targets = c.AccessTokens.Targets(locate.targets(r.ID, targets), scope)
	return r, nil
}

// smallFile is the state of one PutFile request, or of one item of a batch, while put works on it.
type smallFile struct {
	request *api.Request
	body    *protocol.PutRequest // of the request
	command *fsm.PutFile         // set by prepareSmall
	chunk   *preallocated        // set by prepareSmall; nil for an empty file

	// proposal takes the command into the log. Its Result and Err are the outcome for the file. They are also set if
	// nothing is proposed, because the file was rejected earlier or its result is remembered.
	proposal member.Proposal
}

// reply returns the response for a file that put has finished, and notes its S3 version for the audit log.
func (f *smallFile) reply() (protocol.PutReply, error) {
	if f.proposal.Err != nil {
		return protocol.PutReply{}, f.chunk.rejection(f.proposal.Err)
	}
	result := &f.proposal.Result
	fileVersion := result.ID    // ID is the general-purpose number of a result: here, the version of the new file
	s3Version := result.Version // the version ID of the object in a versioned bucket
	f.request.RecordObject("", s3Version)
	return protocol.PutReply{
		Path: f.request.Shown(f.command.Path.String()), Size: result.Size, Replication: f.command.Replication,
		Version: fileVersion, VersionID: s3Version,
	}, nil
}

// putFile serves PutFile for a single file. Unlike a batch, it sets no timeout on the wait for the DataNodes.
func (n *Namespace) putFile(c *api.Request) (api.Reply, error) {
	files := []smallFile{{request: c, body: new(protocol.PutRequest)}}
	f := &files[0]
	f.proposal.Err = c.Decode(f.body)
	n.put(c.Context(), c.Context(), n.askerFor(c), files)
	reply, err := f.reply()
	return api.OK(reply), err
}

// batchTimeout is how long a batch waits for DataNodes, so that one slow DataNode does not hold up all its files.
const batchTimeout = 250 * time.Millisecond

func (n *Namespace) putFiles(c *api.Request, items []api.Item[frame.File, protocol.PutReply]) error {
	files := make([]smallFile, len(items))
	for i := range items {
		files[i] = smallFile{request: &items[i].Request, body: &items[i].Args.PutRequest}
		files[i].proposal.Err = items[i].Identify(items[i].Args.RequestID, files[i].body)
	}
	askCtx, cancel := context.WithTimeout(c.Context(), batchTimeout)
	defer cancel()
	n.put(c.Context(), askCtx, n.askNodes, files)
	for i := range items {
		items[i].Response, items[i].Err = files[i].reply()
	}
	return nil
}

// putCommand checks what was asked for and fills in the defaults.
func putCommand(c *api.Request, body *protocol.PutRequest) (*fsm.PutFile, error) {
	p := parser{request: c}
	path, conditions := p.path(body.Path), p.conditions(body.Conditions)
	if p.err != nil {
		return nil, p.err
	}
	chunkWithPool := body.Chunk != nil && body.Pool != 0
	emptyFile := body.Chunk == nil && body.Pool == 0 && body.Base == 0
	if !chunkWithPool && !emptyFile {
		return nil, dfs.Errorf(dfs.Invalid, "a chunk needs the pool that POST /files gave with it, and an empty file has neither, nor a base")
	}
	command := &fsm.PutFile{
		Path: path, Overwrite: body.Overwrite, Pool: body.Pool, Base: body.Base, Conditions: conditions,
	}
	var err error
	command.Replication, command.ChunkSize, err = orDefaults(body.Replication, body.ChunkSize)
	return command, err
}

// put stores the files that have no error yet, and leaves the outcome of each in its proposal. Their chunks are
// verified together, and all commands enter the log at once. The function ask queries the DataNodes, and askCtx bounds
// the wait for them.
func (n *Namespace) put(ctx, askCtx context.Context, ask asker, files []smallFile) {
	pending := make([]*smallFile, 0, len(files)) // the files that have no outcome yet
	chunks := make([]*preallocated, 0, len(files))
	for i := range files {
		f := &files[i]
		if f.proposal.Err != nil {
			continue
		}
		if finished := n.prepareSmall(f); finished {
			continue
		}
		if f.body.Replication != nil { // an explicit replication needs that many DataNodes
			f.proposal.Err = n.State.Confirmed(ctx, func() error { return n.enoughNodes(f.command.Replication) })
			if f.proposal.Err != nil {
				continue
			}
		}
		pending = append(pending, f)
		if f.chunk != nil {
			chunks = append(chunks, f.chunk)
		}
	}
	nodes := n.verifyPreallocated(ctx, askCtx, ask, chunks)
	n.examineSmall(ctx, pending, nodes)
	ready := make([]*member.Proposal, 0, len(pending))
	for _, f := range pending {
		if f.chunk != nil { // take over what the verification has found
			f.command.Chunk = f.chunk.stored
			f.proposal.Err = f.chunk.err
		}
		if f.proposal.Err == nil {
			f.proposal.Command = n.withReplication(f.command, f.body.Replication)
			ready = append(ready, &f.proposal)
		}
	}
	n.State.ProposeAll(ctx, ready)
	for _, f := range pending {
		if f.proposal.Err == nil {
			n.repairIfShort(f.chunk)
		}
	}
}

// prepareSmall builds the command and the chunk of a file. It returns true if the file already has its outcome,
// because the request is invalid or is a retry whose result is remembered.
func (n *Namespace) prepareSmall(f *smallFile) (finished bool) {
	body, proposal := f.body, &f.proposal
	if f.command, proposal.Err = putCommand(f.request, body); proposal.Err != nil {
		return true
	}
	if proposal.Err = n.checkObjectLock(body.Conditions); proposal.Err != nil {
		return true
	}
	if body.Replication == nil { // the storage policy takes precedence over the default of putCommand
		f.command.Replication = n.defaultReplication(f.command.Path, f.command.Conditions)
	}
	if body.Chunk != nil {
		replication, maxSize := f.command.Replication, f.command.ChunkSize
		f.chunk = newPreallocated(f.request, body.Pool, body.Claim, body.Chunk, replication, maxSize)
	}
	proposal.Request = f.request.RequestInfo()
	proposal.Result, proposal.Err, finished = n.State.Remembered(proposal.Request, f.command)
	return finished
}
