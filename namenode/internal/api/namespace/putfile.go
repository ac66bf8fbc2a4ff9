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
// advance. That needs no log entry. It rejects what Apply would reject. Done is false if the stock is empty; the
// caller then proposes an ordinary upload.
func (n *Namespace) handOut(c *api.Request, command *fsm.BeginUpload) (response api.Reply, done bool, err error) {
	l := n.Leading()
	if l == nil {
		return api.Reply{}, true, api.NotLeader()
	}
	targets := command.Targets[0]
	var base uint64 // the version of the file that will be replaced; 0 for none
	var pool dfs.UploadID
	var id dfs.ChunkID
	var nodes []fsm.Node
	err = n.State.Confirmed(c.Context(), func() error {
		return n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
			if base, err = v.Base(command); err == nil {
				pool, id, done = l.Stock.Take(s, targets, command.ChunkSize)
				nodes = s.Nodes()
			}
			return err
		})
	})
	if err != nil || !done {
		return api.Reply{}, err != nil, err
	}
	allocation := n.describe(c, &fsm.Upload{
		Path: command.Path.String(), Target: command.Conditions.Target(command.Path), Replication: command.Replication, ChunkSize: command.ChunkSize,
		Allocated: []fsm.Allocation{{ID: id, Targets: targets}},
	}, nodes)
	allocation.Pool, allocation.Base, allocation.Claim = pool, base, c.AccessTokens.Claim(c.Claimant(), pool, id)
	allocation.ExpiresIn = max(1, int64(l.Stock.Life().Seconds()))
	return api.Created(allocation), true, nil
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
		items[i].Response, items[i].Err = n.reserve(c, l, locate, cmp.Or(*items[i].Args, dfs.DefaultReplication))
	}
	return nil
}

// reserve places one chunk, and takes a reserved ID for it. If there is none, frame.ErrAlone has the client send a
// plain request.
func (n *Namespace) reserve(c *api.Request, l *leader.Leader, locate locator, replication int) (r frame.Reserved, err error) {
	plan, err := n.placeAroundSlow(l, plan.PlaceRequest{Chunks: 1, ChunkSize: dfs.BlockSize, Replication: replication}, false)
	if err != nil {
		return r, n.namingTrash(c, err)
	}
	var ok bool
	if n.State.Read(func(s *fsm.State) { r.Pool, r.ID, ok = l.Stock.TakeAhead(s, plan[0]) }); !ok {
		return r, frame.ErrAlone
	}
	r.Replication, r.Claim = replication, c.AccessTokens.Claim(c.Claimant(), r.Pool, r.ID)
	r.Targets = c.AccessTokens.Targets(locate.targets(r.ID, plan[0]), accesstoken.Scope{Operation: accesstoken.Write, Chunk: r.ID, MaxSize: frame.MaxReserved})
	return r, nil
}

// smallFile is a whole file on its way into the log.
type smallFile struct {
	member.Proposal
	request *api.Request
	req     *protocol.PutRequest
	command *fsm.PutFile
	chunk   *preallocated // nil for an empty file
}

func (f *smallFile) reply() (protocol.PutReply, error) {
	if f.Err != nil {
		return protocol.PutReply{}, f.chunk.rejection(f.Err)
	}
	f.request.RecordObject("", f.Result.Version)
	return protocol.PutReply{
		Path: f.request.Shown(f.command.Path.String()), Size: f.Result.Size, Version: f.Result.ID, VersionID: f.Result.Version, Replication: f.command.Replication,
	}, nil
}

func (n *Namespace) putFile(c *api.Request) (api.Reply, error) {
	files := []smallFile{{request: c, req: new(protocol.PutRequest)}}
	files[0].Err = c.Decode(files[0].req)
	n.put(c.Context(), c.Context(), n.askerFor(c), files)
	reply, err := files[0].reply()
	return api.OK(reply), err
}

// batchTimeout is how long the files of a batch wait for the DataNode of one of them.
const batchTimeout = 250 * time.Millisecond

func (n *Namespace) putFiles(c *api.Request, items []api.Item[frame.File, protocol.PutReply]) error {
	files := make([]smallFile, len(items))
	for i := range items {
		files[i] = smallFile{request: &items[i].Request, req: &items[i].Args.PutRequest}
		files[i].Err = items[i].Identify(items[i].Args.RequestID, files[i].req)
	}
	asking, cancel := context.WithTimeout(c.Context(), batchTimeout)
	defer cancel()
	n.put(c.Context(), asking, n.askNodes, files)
	for i := range items {
		items[i].Response, items[i].Err = files[i].reply()
	}
	return nil
}

// putCommand checks what was asked for and fills in the defaults.
func putCommand(c *api.Request, request *protocol.PutRequest) (*fsm.PutFile, error) {
	p := parser{request: c}
	path, conditions := p.path(request.Path), p.conditions(request.Conditions)
	if p.err != nil {
		return nil, p.err
	}
	if (request.Chunk == nil) != (request.Pool == 0) || request.Chunk == nil && request.Base != 0 {
		return nil, dfs.Errorf(dfs.Invalid, "a chunk needs the pool that POST /files gave with it, and an empty file has neither, nor a base")
	}
	command := &fsm.PutFile{Path: path, Overwrite: request.Overwrite, Pool: request.Pool, Base: request.Base, Conditions: conditions}
	var err error
	command.Replication, command.ChunkSize, err = orDefaults(request.Replication, request.ChunkSize)
	return command, err
}

// put stores those of the files that have no error yet. Their chunks are verified together, and all commands enter
// the log at once. For asking and ask, see verifyPreallocated.
func (n *Namespace) put(ctx, asking context.Context, ask asker, files []smallFile) {
	open := make([]*smallFile, 0, len(files)) // the files that have no result yet
	chunks := make([]*preallocated, 0, len(files))
	for i := range files {
		f := &files[i]
		if f.Err != nil || n.prepareSmall(f) {
			continue
		}
		if f.req.Replication != nil { // an explicit replication needs that many DataNodes
			if f.Err = n.State.Confirmed(ctx, func() error { return n.enoughNodes(f.command.Replication) }); f.Err != nil {
				continue
			}
		}
		open = append(open, f)
		if f.chunk != nil {
			chunks = append(chunks, f.chunk)
		}
	}
	nodes := n.verifyPreallocated(ctx, asking, ask, chunks)
	n.examineSmall(ctx, open, nodes)
	ready := make([]*member.Proposal, 0, len(open))
	for _, f := range open {
		if f.chunk != nil {
			f.command.Chunk, f.Err = f.chunk.stored, f.chunk.err
		}
		if f.Err == nil {
			f.Command = n.withReplication(f.command, f.req.Replication)
			ready = append(ready, &f.Proposal)
		}
	}
	n.State.ProposeAll(ctx, ready)
	for _, f := range open {
		if f.Err == nil {
			n.repairIfShort(f.chunk)
		}
	}
}

// prepareSmall builds the command of a file, and tells whether the file already has its result, because the request
// is invalid or its result is remembered.
func (n *Namespace) prepareSmall(f *smallFile) (known bool) {
	if f.command, f.Err = putCommand(f.request, f.req); f.Err != nil {
		return true
	}
	if f.Err = n.checkLock(f.req.Conditions); f.Err != nil {
		return true
	}
	if f.req.Replication == nil {
		f.command.Replication = n.defaultReplication(f.command.Path, f.command.Conditions)
	}
	if request := f.req; request.Chunk != nil {
		f.chunk = newPreallocated(f.request, request.Pool, request.Claim, request.Chunk, f.command.Replication, f.command.ChunkSize)
	}
	f.Command, f.Request = f.command, f.request.RequestInfo()
	f.Result, f.Err, known = n.State.Remembered(f.Request, f.command)
	return known
}
