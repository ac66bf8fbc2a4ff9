package namespace

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// namesPerPage is how many names of a tree are looked at for one page, also when none has a chunk.
const namesPerPage = 10000

// bytesPerReplica is about what a replica of a shard adds to a page.
const bytesPerReplica = 100

// replicaPage is a response to GET /replicas in the making.
type replicaPage struct {
	protocol.ReplicasReply
	request *api.Request
	state   *fsm.State
	locate  locator
	bytes   int // about how much the paths and stripes in the page take
}

// listReplicas says which DataNodes hold chunks, and which files use them. The request names either a path, for a page
// of the chunks of that file or tree, or a list of chunk IDs.
func (n *Namespace) listReplicas(c *api.Request) (api.Reply, error) {
	path, chunks, cursor := c.Query.Get(protocol.QueryPath), c.Query.Get(protocol.QueryChunks), c.Query.Get(protocol.QueryCursor)
	byPath := path != "" && chunks == ""
	byChunks := chunks != "" && path == "" && cursor == ""
	if !byPath && !byChunks {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "give either path, with the cursor of the page before, or chunks")
	}
	state := n.State.Freeze()
	p := &replicaPage{request: c, state: state, locate: newLocator(state.Nodes())}
	p.Chunks = []protocol.ReplicatedChunk{}
	if byPath {
		err := p.addPath(cursor)
		return api.OK(p.ReplicasReply), err
	}
	if err := p.addChunks(chunks); err != nil {
		return api.Reply{}, err
	}
	leave, err := n.enterSurvey(c)
	if err != nil {
		return api.Reply{}, err
	}
	defer leave()
	p.findUses()
	return api.OK(p.ReplicasReply), nil
}

// addPath fills the page with the chunks of a file or a tree. A cursor is "COUNT:KEY", where KEY is the path of a
// file relative to the top of the tree. For example, "3:a/b" continues with the fourth chunk of a/b. A COUNT of 0
// continues with the file after KEY.
func (p *replicaPage) addPath(cursor string) error {
	top, err := p.request.Path()
	if err != nil {
		return err
	}
	count, key, hasColon := strings.Cut(cmp.Or(cursor, "0:"), ":")
	skip, err := strconv.ParseUint(count, 10, 31) // 31 bits fit an int
	if err != nil || !hasColon {
		return dfs.Errorf(dfs.Invalid, "%.80q is not a cursor: send the one from the previous page", cursor)
	}
	entry, err := p.state.Stat(top)
	if err != nil {
		return err
	}
	if !entry.Directory {
		return p.addFile(top.String(), "", int(skip))
	}
	if skip > 0 { // finish the file in which the last page ended
		filePath := strings.TrimSuffix(top.String(), "/") + "/" + key
		err := p.addFile(filePath, key, int(skip))
		if err == nil && p.Cursor != "" {
			return nil // that file has filled this page too
		}
		// Any other error means that the file was deleted or replaced since, and the listing goes on after it.
		if code := dfs.CodeOf(err); code == dfs.Invalid || code == dfs.Corrupt {
			return err
		}
	}
	return p.addTree(top, key)
}

// addTree adds the chunks of the files below top whose keys follow after. It sets the cursor if it stops early.
func (p *replicaPage) addTree(top dfs.Path, after string) (failure error) {
	names := 0
	err := p.state.ListKeys(top, "", after, false, func(e fsm.Entry) bool {
		if e.Chunks > 0 {
			failure = p.addFile(e.Path, e.Name, 0)
		}
		names++
		pageEnds := names == namesPerPage || p.full()
		if pageEnds && p.Cursor == "" { // addFile may have set a cursor within the file
			p.Cursor = "0:" + e.Name
		}
		return failure == nil && p.Cursor == ""
	})
	return cmp.Or(err, failure)
}

func (p *replicaPage) full() bool {
	return len(p.Chunks) == protocol.MaxLocated || p.bytes > api.PageBytes
}

// addFile adds the chunks of a file, except for the first skip. If they fill the page, it sets the cursor, in which key
// stands for the file.
func (p *replicaPage) addFile(filePath, key string, skip int) error {
	path, err := dfs.ParsePath(filePath)
	if err != nil {
		return err
	}
	file, err := p.state.File(path)
	if err != nil {
		return err
	}
	use := protocol.Use{Path: p.request.Shown(filePath), Replication: file.Replication}
	for i := range file.Contents {
		if file.Extents != nil {
			use.Offset = file.Extents[i].Offset
		}
		if i >= skip {
			p.Chunks = append(p.Chunks, p.describe(&file.Contents[i], use))
			p.bytes += len(filePath)
			if p.full() {
				p.Cursor = strconv.Itoa(i+1) + ":" + key
				break
			}
		}
		use.Offset += file.Contents[i].Length()
	}
	return nil
}

// addChunks adds the chunks of a comma-separated list of IDs, in the order of their IDs. It skips unknown chunks.
func (p *replicaPage) addChunks(list string) error {
	texts := strings.Split(list, ",")
	if len(texts) > protocol.MaxLocated {
		return dfs.Errorf(dfs.TooLarge, "%d chunks are too many for one request: ask for at most %d", len(texts), protocol.MaxLocated)
	}
	slices.Sort(texts)
	for _, text := range slices.Compact(texts) {
		id, err := dfs.ParseChunkID(text)
		if err != nil {
			return err
		}
		if chunk, known := p.state.Chunk(id.Stored()); known {
			p.Chunks = append(p.Chunks, p.describe(&chunk))
		}
	}
	return nil
}

// findUses adds to each chunk of the page the places in files that use it. It walks all files, because the state has
// no index from a chunk to its files.
func (p *replicaPage) findUses() {
	wanted := make(map[dfs.ChunkID]*protocol.ReplicatedChunk, len(p.Chunks))
	for i := range p.Chunks {
		wanted[p.Chunks[i].ID] = &p.Chunks[i]
	}
	p.state.Walk(func(file *fsm.File) bool {
		offset := int64(0)
		for i := range file.Contents {
			if file.Extents != nil {
				offset = file.Extents[i].Offset
			}
			switch c := wanted[file.Contents[i].ID]; {
			case c == nil: // not asked for
			case len(c.Uses) == protocol.MaxUses:
				c.MoreUses++
			case len(c.Uses) > 0 && p.bytes > api.PageBytes: // on a full page, a chunk gets only its first use
				c.MoreUses++
			default:
				c.Uses = append(c.Uses, protocol.Use{Path: file.Path, Offset: offset, Replication: file.Replication})
				p.bytes += len(file.Path)
			}
			offset += file.Contents[i].Length()
		}
		return len(wanted) > 0 // an empty page needs no walk
	})
}

// describe returns a chunk with its replicas and its uses, the places in files that refer to it. For an erasure-coded
// chunk it adds the other shards of its stripe.
func (p *replicaPage) describe(c *fsm.Chunk, uses ...protocol.Use) protocol.ReplicatedChunk {
	shown := protocol.ReplicatedChunk{ID: c.ID, Size: c.Size, CRC32C: c.Checksum, Uses: append([]protocol.Use{}, uses...), Replicas: p.replicasOf(c)}
	if stripe := p.state.StripeOf(c.ID); stripe != nil && stripe.Phase != fsm.Encoding {
		shown.Code = stripe.Code().String()
		for i, shard := range p.state.ShardsOf(stripe) {
			held := protocol.ParityChunk{ID: shard.ID, Replicas: p.replicasOf(&shard)}
			p.bytes += bytesPerReplica * len(held.Replicas)
			if i >= len(stripe.Data) { // the parity shards follow the data shards
				shown.Parity = append(shown.Parity, held)
			} else if shard.ID != c.ID {
				shown.Siblings = append(shown.Siblings, held)
			}
		}
	}
	return shown
}

func (p *replicaPage) replicasOf(c *fsm.Chunk) []protocol.Replica {
	replicas := []protocol.Replica{}
	for i, num := range slices.Concat(c.Replicas, c.Damaged) {
		if node, known := p.locate.nodes[num]; known {
			replicas = append(replicas, protocol.Replica{Node: node.ID, Rack: node.Rack, NodeState: leader.StateOf(&node), Damaged: i >= len(c.Replicas)})
		}
	}
	slices.SortStableFunc(replicas, func(a, b protocol.Replica) int { return cmp.Compare(a.Node, b.Node) })
	return replicas
}
