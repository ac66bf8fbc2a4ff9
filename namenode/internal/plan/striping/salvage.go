package striping

import (
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// To salvage is to rebuild a lost chunk, one that can be neither copied nor decoded: from what is readable of its
// damaged replicas or shards, or from a twin, which is another chunk with the same SHA-256 digest.

// maxLost bounds the lost chunks that one call of Salvages takes up.
const maxLost = 1 << 16

// Salvage lists the alternative commands that could rebuild one lost chunk, and the DataNodes that could run them.
// Neither list is empty, and each has the best first.
type Salvage struct {
	Commands []protocol.Command
	Targets  []fsm.NodeNum
}

// Salvages looks at all files for chunks that can be neither copied nor decoded, but of which damaged
// replicas or shards are left, or another chunk with the same digest. Able tells whether a DataNode
// can take the command.
func Salvages(state *fsm.State, able func(n *fsm.Node, size int64) bool) (all []Salvage) {
	s := plainSite(state)
	lost, twins := s.lostChunks()
	for _, id := range slices.Sorted(maps.Keys(lost)) {
		c, _ := state.Chunk(id)
		salvage := Salvage{Commands: s.salvageCommands(&c, twins[digestOf(&c)]), Targets: s.homesFor(&c, able)}
		if len(salvage.Commands) > 0 && len(salvage.Targets) > 0 {
			all = append(all, salvage)
		}
	}
	return all
}

// digestOf returns the SHA-256 of a chunk's content, or zero if the state has none.
func digestOf(c *fsm.Chunk) (digest dfs.SHA256) {
	if c.Content != nil {
		digest = c.Content.Digest
	}
	return digest
}

func (s *site) hasLiveReplica(c *fsm.Chunk) bool {
	return slices.ContainsFunc(c.Replicas, func(num fsm.NodeNum) bool { return s.nodes[num] != nil && s.nodes[num].Live() })
}

// lostChunks returns the lost chunks that may be salvaged, because they have a digest or a damaged replica or
// shard. twins maps each of their digests to the newest chunk with that digest and a live replica, or to 0.
func (s *site) lostChunks() (lost map[dfs.ChunkID]bool, twins map[dfs.SHA256]dfs.ChunkID) {
	lost = make(map[dfs.ChunkID]bool)
	twins = make(map[dfs.SHA256]dfs.ChunkID)
	for file := range s.State.WalkDistinct {
		for i := range file.Contents {
			c := &file.Contents[i]
			if len(lost) == maxLost || !s.isLost(c) {
				continue
			}
			_, shards := s.protection(c)
			if digest := digestOf(c); !digest.IsZero() {
				twins[digest] = 0 // a twin is wanted; the second walk looks for one
			} else if !slices.ContainsFunc(shards, damaged) {
				continue
			}
			lost[c.ID] = true
		}
	}
	if len(twins) == 0 {
		return lost, nil
	}
	for file := range s.State.WalkDistinct {
		for i := range file.Contents {
			c := &file.Contents[i]
			newest, wanted := twins[digestOf(c)]
			if wanted && c.ID > newest && s.hasLiveReplica(c) {
				twins[digestOf(c)] = c.ID
			}
		}
	}
	return lost, twins
}

func damaged(c fsm.Chunk) bool { return len(c.Damaged) > 0 }

// protection returns the stripe that protects a chunk and its shards, or nil and the chunk alone.
func (s *site) protection(c *fsm.Chunk) (*fsm.Stripe, []fsm.Chunk) {
	if stripe := s.State.StripeOf(c.ID); stripe != nil && stripe.Phase != fsm.Encoding {
		return stripe, s.State.ShardsOf(stripe)
	}
	return nil, []fsm.Chunk{*c}
}

// salvageCommands returns the ways to rebuild a lost chunk: first from its twin, a chunk with the same digest,
// unless twinID is 0; then from the damaged replicas or shards, if there are any.
func (s *site) salvageCommands(c *fsm.Chunk, twinID dfs.ChunkID) (commands []protocol.Command) {
	command := protocol.Command{Kind: protocol.CommandSalvage, Chunk: c.ID, Size: c.Size, CRC32C: c.Checksum}
	if twin, known := s.State.Chunk(twinID); known {
		read := protocol.ChunkInfo{ID: twin.ID, Size: twin.Size, CRC32C: twin.Checksum}
		if twin.Size != c.Size || twin.Checksum != c.Checksum { // one of them is compressed
			read.ID, read.Size, read.CRC32C = twin.ToRead()
		}
		fromTwin := command
		fromTwin.Twin = &read
		fromTwin.Sources = targets(s.State, twin.Replicas, fsm.Suspect, dfs.MaxReplication)
		commands = append(commands, fromTwin)
	}
	stripe, shards := s.protection(c)
	if !slices.ContainsFunc(shards, damaged) {
		return commands
	}
	command.Sources = targets(s.State, c.Damaged, fsm.Suspect, dfs.MaxReplication)
	if stripe != nil {
		command.Stripe = Layout(s.State, stripe, fsm.Suspect)
		for i, shard := range shards { // unlike a rebuild, a salvage also reads damaged replicas
			holders := slices.Concat(shard.Replicas, shard.Damaged)
			command.Stripe.Shards[i].Holders = targets(s.State, holders, fsm.Suspect, protocol.MaxShardHolders)
		}
	}
	return append(commands, command)
}
