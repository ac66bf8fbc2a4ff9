package namespace

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/calls"
)

func (p *parser) target(file protocol.FileRef) fsm.Target {
	return fsm.Target{Path: p.path(file.Path), Inode: file.Inode}
}

func linkCommand(p *parser, r *protocol.LinkRequest) fsm.Command {
	return &fsm.Link{Source: p.target(r.FileRef), To: p.path(r.To)}
}

func writeCommand(c *calls.Call, r *protocol.WriteRequest) (*fsm.Write, error) {
	p := parser{call: c}
	command := &fsm.Write{
		Target: p.target(r.FileRef), Session: r.Session, Base: r.Base, Writer: r.Writer, If: r.If, Attributes: r.Attributes, Edits: r.Edits, Pool: r.Pool, Upload: r.Upload,
	}
	if r.Unfinished {
		command.Unfinished = new(fsm.Unfinished)
	}
	if r.Finish && (r.Unfinished || len(r.Edits) > 0 || r.Pool != 0 || r.Upload != 0 || r.Attributes != "" || r.Before != nil) {
		return nil, dfs.Errorf(dfs.Invalid, "a write that finishes a file changes nothing else; send the edits first")
	}
	if r.Source != nil {
		command.Source = new(p.target(*r.Source))
	}
	if r.Pool != 0 && (r.Upload != 0 || len(r.Chunks) != 1) || r.Pool == 0 && r.Upload == 0 && len(r.Chunks) > 0 {
		return nil, dfs.Errorf(dfs.Invalid, "a write brings one chunk with its pool, or chunks with their upload, or none")
	}
	return command, p.err
}

// write edits a file, after the chunks were seen where the caller says they are.
func (n *Namespace) write(c *calls.Call) (calls.Reply, error) {
	var request protocol.WriteRequest
	if err := c.Decode(&request); err != nil {
		return calls.Reply{}, err
	}
	command, err := writeCommand(c, &request)
	if err != nil {
		return calls.Reply{}, err
	}
	if request.Finish {
		return calls.OK(protocol.WriteReply{}), n.finishSave(c, &fsm.FinishSave{Target: command.Target})
	}
	if request.Upload != 0 { // a retry waits for the first try, whose parts it would undo
		unlock, err := n.commits.lock(c.Context(), request.Upload)
		if err != nil {
			return calls.Reply{}, err
		}
		defer unlock()
	}
	result, err, known := n.State.Remembered(c.Asked(), command)
	if !known {
		result, err = n.proposeWrite(c, command, &request)
	}
	if err != nil { // the first try may have been under way with an earlier leader
		var answer error
		if result, answer, known = n.State.Remembered(c.Asked(), command); !known || answer != nil {
			return calls.Reply{}, err
		}
	}
	reply := protocol.WriteReply{Size: result.Size, Version: result.ID, Foreign: result.More}
	_ = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) error { // the write has happened, whatever became of the file since
		completeForHolder(c, v, s, &request, command.Target, &reply)
		reply.AwaitsFinish = request.Unfinished && v.AwaitsFinish(command.Target)
		entry, err := v.Entry(command.Target)
		if entry.Path = c.Shown(entry.Path); err == nil {
			reply.Entry = new(entryOf(entry))
		}
		return err
	})
	if e := reply.Entry; e != nil && slices.ContainsFunc(command.Chunks, func(s fsm.StoredChunk) bool { return len(s.Nodes) < e.Replication }) {
		n.unsettle() // the file's replication may have been raised meanwhile
	}
	return calls.OK(reply), nil
}

// finishSave spares the log entry where it would have no effect, as for most files.
func (n *Namespace) finishSave(c *calls.Call, command *fsm.FinishSave) error {
	if err := n.State.ReadIndex(c.Context()); err != nil {
		return err
	}
	var awaited bool
	err := n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error {
		awaited = v.AwaitsFinish(command.Target)
		return v.Permit(command)
	})
	if err == nil && awaited {
		_, err = n.State.Propose(c.Context(), command, c.Asked())
	}
	return err
}

func (n *Namespace) proposeWrite(c *calls.Call, command *fsm.Write, request *protocol.WriteRequest) (fsm.Result, error) {
	var short bool
	var err error
	if request.Upload != 0 {
		short, err = n.attachUpload(c, command, request.Chunks)
	} else if request.Pool != 0 {
		short, err = n.attachReserved(c, command, request)
	}
	if err != nil {
		return fsm.Result{}, err
	}
	result, err := n.proposeAfter(c, request.Before, command)
	if short || command.Source != nil {
		n.unsettle()
	}
	if err == nil && request.Upload != 0 {
		n.index(command.Path.String())
	}
	return result, err
}

// attachUpload verifies the chunks of an upload, commits all but the last of them, and gives those
// to the command. Short says that some lack replicas.
func (n *Namespace) attachUpload(c *calls.Call, command *fsm.Write, chunks []protocol.CommittedChunk) (short bool, err error) {
	upload, nodes, err := n.committing(c, command.Upload, chunks)
	if err != nil {
		return false, err
	}
	stored, err := n.verify(c.Context(), n.askNodes, n.durable(upload.Replication, &upload), nodes, chunks)
	if err != nil {
		return false, err
	}
	parts, last, err := commitParts(c, command.Upload, new(protocol.CommitRequest), stored)
	if err != nil {
		return false, err
	}
	for _, part := range parts {
		if _, err := n.State.Propose(c.Context(), part, fsm.Asked{By: c.By}); err != nil {
			return false, err
		}
	}
	command.Position, command.Chunks = last.Position, last.Chunks
	return slices.ContainsFunc(stored, lacksReplicas(upload.Replication)), nil
}

// attachReserved verifies the chunk of a pool and gives it to the command. As in put, one that is
// not what the caller says goes without DataNodes, for Apply to refuse and remember: the caller then
// sends the bytes in another way, and a try that is still under way must not append them, too.
func (n *Namespace) attachReserved(c *calls.Call, command *fsm.Write, request *protocol.WriteRequest) (short bool, err error) {
	chunk, nodes := &request.Chunks[0], make(map[dfs.NodeID]fsm.Node)
	command.Chunks = []fsm.StoredChunk{{ID: chunk.ID, Size: chunk.Size, Checksum: chunk.CRC32C}}
	replication, _, err := orDefaults(request.Replication, nil)
	if err != nil {
		return false, err
	}
	if c.Tickets.CheckClaim(request.Claim, c.By.Key, request.Pool, chunk.ID) != nil {
		return false, nil
	}
	if chunk.Form != "" {
		return false, dfs.Errorf(dfs.Invalid, "the chunk of a pool can be written to a file only as it is, not as %.40q", chunk.Form)
	}
	err = cmp.Or(checkChunk(chunk, dfs.MaxChunkSize), n.State.Confirmed(c.Context(), func() error { return n.lookUp(nodes, chunk.Nodes) }))
	if err == nil {
		// A drained DataNode may be switched off, so its replica does not count.
		chunk.Nodes = slices.DeleteFunc(chunk.Nodes, func(id dfs.NodeID) bool { return nodes[id].Service == fsm.Drained })
		var stored []fsm.StoredChunk
		if stored, err = n.verify(c.Context(), n.askerFor(c), n.durable(replication, nil), nodes, request.Chunks); err == nil {
			command.Chunks = stored
			return len(stored[0].Nodes) < replication, nil
		}
	}
	if dfs.CodeOf(err) == dfs.Invalid {
		n.Logger.Debug("the chunk of a small write is not where it is said to be", "path", command.Path, "error", err)
		return false, nil
	}
	return false, err
}
