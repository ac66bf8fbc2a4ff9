package fsm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/fsm/request"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The documents as encoding/json writes them: the contract that the hand-written
// code keeps.

type filesHeader struct {
	Format       uint64        `json:"format"`
	Needs        string        `json:"needs,omitempty"`
	Level        uint64        `json:"level,omitempty"`
	Generation   *uint64       `json:"generation,omitempty"`
	ClusterID    dfs.ClusterID `json:"cluster_id"`
	AppliedIndex uint64        `json:"applied_index"`
	ClockMS      int64         `json:"clock_ms"`
	NextInode    uint64        `json:"next_inode"`
	NextChunk    dfs.ChunkID   `json:"next_chunk"`
	NextUpload   dfs.UploadID  `json:"next_upload"`
}

type nodesHeader struct {
	Format       uint64        `json:"format"`
	Needs        string        `json:"needs,omitempty"`
	Level        uint64        `json:"level,omitempty"`
	Generation   *uint64       `json:"generation,omitempty"`
	ClusterID    dfs.ClusterID `json:"cluster_id"`
	AppliedIndex uint64        `json:"applied_index"`
	NextNode     NodeNum       `json:"next_node"`
	Secured      bool          `json:"secured,omitempty"`
	Epoch        uint64        `json:"epoch,omitempty"`
}

type inodeJSON struct {
	ID          uint64        `json:"id"`
	Parent      uint64        `json:"parent"`
	Name        string        `json:"name"`
	Type        string        `json:"type"`
	MTimeMS     int64         `json:"mtime_ms"`
	Size        int64         `json:"size,omitempty"`
	Replication int           `json:"replication,omitempty"`
	ChunkSize   int64         `json:"chunk_size,omitempty"`
	Deep        uint16        `json:"deep,omitempty"`
	Long        uint16        `json:"long,omitempty"`
	Chunks      []dfs.ChunkID `json:"chunks,omitempty"`
}

type chunkJSON struct {
	ID       dfs.ChunkID  `json:"id"`
	Size     int64        `json:"size"`
	Checksum dfs.Checksum `json:"crc32c"`
	Refs     uint32       `json:"refs"`
	Upload   uint64       `json:"upload"`
	Replicas []NodeNum    `json:"replicas,omitempty"`
	Damaged  []NodeNum    `json:"damaged,omitempty"`
	Garbage  uint64       `json:"garbage_since,omitempty"`
}

type allocatedJSON struct {
	ID      dfs.ChunkID `json:"id"`
	Targets []NodeNum   `json:"targets"`
}

type uploadJSON struct {
	ID          dfs.UploadID    `json:"id"`
	Parent      uint64          `json:"parent"`
	Name        string          `json:"name"`
	Base        uint64          `json:"base,omitempty"`
	Overwrite   bool            `json:"overwrite,omitempty"`
	Key         dfs.KeyID       `json:"key,omitempty"`
	Replication int             `json:"replication"`
	ChunkSize   int64           `json:"chunk_size"`
	TouchedMS   int64           `json:"touched_ms"`
	Allocated   []allocatedJSON `json:"allocated,omitempty"`
	Sealed      []dfs.ChunkID   `json:"sealed,omitempty"`
	Size        int64           `json:"size,omitempty"`
}

type poolJSON struct {
	ID        dfs.UploadID `json:"id"`
	TouchedMS int64        `json:"touched_ms"`
	First     dfs.ChunkID  `json:"first"`
	Reserved  int          `json:"reserved"`
	Left      int          `json:"left"`
}

type requestJSON struct {
	ID      dfs.RequestID `json:"id"`
	Index   uint64        `json:"index"`
	Command number        `json:"command"`
	At      uint64        `json:"at,omitempty"`
	Upload  uint64        `json:"upload,omitempty"`
	First   uint64        `json:"first,omitempty"`
	Count   int           `json:"count,omitempty"`
	Digest  string        `json:"digest,omitempty"`
	Parent  uint64        `json:"parent,omitempty"`
	Path    string        `json:"path,omitempty"`
	Size    int64         `json:"size,omitempty"`
	Node    NodeNum       `json:"node,omitempty"`
	Need    []NodeNum     `json:"need_inventory,omitempty"`
	More    bool          `json:"more,omitempty"`
	Code    dfs.Code      `json:"code,omitempty"`
	Message string        `json:"message,omitempty"`
}

type nodeJSON struct {
	Num             NodeNum    `json:"num"`
	ID              dfs.NodeID `json:"id"`
	URL             string     `json:"url"`
	Rack            string     `json:"rack"`
	Instance        string     `json:"instance"`
	Incarnation     uint64     `json:"incarnation"`
	Seq             uint64     `json:"seq"`
	Capacity        int64      `json:"capacity"`
	Used            int64      `json:"used"`
	Free            int64      `json:"free"`
	Writable        bool       `json:"writable"`
	Liveness        Liveness   `json:"liveness"`
	Service         Service    `json:"service"`
	LastHeartbeatMS int64      `json:"last_heartbeat_ms"`
	Count           int64      `json:"count"`
	Held            int64      `json:"held"`
	Digest          dfs.Digest `json:"digest"`
	Inventoried     bool       `json:"inventoried"`
	Healed          bool       `json:"healed,omitempty"`
	Forgotten       bool       `json:"forgotten,omitempty"`
	Swept           string     `json:"swept,omitempty"`
}

type memberJSON struct {
	ID       dfs.NodeID `json:"id"`
	Instance string     `json:"instance"`
	URL      string     `json:"url"`
	RaftAddr string     `json:"raft_addr"`
	Removed  bool       `json:"removed,omitempty"`

	Incarnation uint64 `json:"incarnation,omitempty"`
	Nonce       string `json:"nonce,omitempty"`
	Term        uint64 `json:"term,omitempty"`
	Durable     uint64 `json:"durable,omitempty"`
}

type lostJSON struct {
	First dfs.ChunkID `json:"first"`
	Count uint64      `json:"count"`
}

type replicaJSON struct {
	Node    NodeNum     `json:"node"`
	Chunk   dfs.ChunkID `json:"chunk"`
	SinceMS int64       `json:"since_ms"`
}

type orphanJSON struct {
	Node     NodeNum     `json:"node"`
	Chunk    dfs.ChunkID `json:"chunk"`
	Since    uint64      `json:"since"`
	Unissued bool        `json:"unissued,omitempty"`
}

type sectionCount struct {
	name  string
	count int
}

// reference writes a document with encoding/json.
type reference struct {
	t      testing.TB
	out    bytes.Buffer
	counts []sectionCount
}

func (d *reference) marshal(v any) []byte {
	encoded, err := json.Marshal(v)
	if err != nil {
		d.t.Fatal(err)
	}
	return encoded
}

func (d *reference) header(v any) {
	encoded := d.marshal(v)
	d.out.Write(encoded[:len(encoded)-1]) // the object stays open
}

func (d *reference) begin(section string) {
	if len(d.counts) > 0 {
		d.out.WriteString("]")
	}
	d.out.WriteString(",\n\"" + section + "\":[")
	d.counts = append(d.counts, sectionCount{name: section})
}

func (d *reference) record(v any) bool {
	current := &d.counts[len(d.counts)-1]
	if current.count > 0 {
		d.out.WriteString(",")
	}
	current.count++
	d.out.WriteString("\n")
	d.out.Write(d.marshal(v))
	return true
}

func (d *reference) finish() []byte {
	d.out.WriteString("],\n\"counts\":{")
	for i, c := range d.counts {
		if i > 0 {
			d.out.WriteString(",")
		}
		fmt.Fprintf(&d.out, "%q:%d", c.name, c.count)
	}
	d.out.WriteString("}")
	return fmt.Appendf(d.out.Bytes(), ",\n\"crc32c\":\"%s\"}\n", dfs.ChecksumOf(d.out.Bytes()))
}

// referenceFiles is files.json, referenceNodes nodes.json.
func referenceFiles(t testing.TB, s *State) []byte {
	d := &reference{t: t}
	header := filesHeader{
		Format: 1, ClusterID: s.clusterID, AppliedIndex: s.applied, ClockMS: s.clock,
		NextInode: s.tree.NextID, NextChunk: s.store.NextChunk, NextUpload: s.store.Open.Next,
	}
	if s.level > 1 {
		header.Format, header.Needs, header.Level, header.Generation = 2, s.needs, s.level, &s.generation
	}
	d.header(header)
	d.begin("inodes")
	s.tree.Scan(func(n *tree.Inode) bool {
		r := inodeJSON{
			ID: n.ID, Parent: n.Parent, Name: n.Name, Type: "file", MTimeMS: n.MTime,
			Size: n.Size, Replication: int(n.Replication), ChunkSize: int64(n.ChunkSize), Deep: n.Below.Names, Long: n.Below.Bytes, Chunks: n.Chunks(),
		}
		if n.Directory {
			r.Type = "directory"
		}
		return d.record(r)
	})
	d.begin("chunks")
	s.store.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		since, _ := s.store.Garbage.Get(id)
		return d.record(chunkJSON{id, int64(c.Size), c.Checksum, c.Refs, uint64(c.Upload), c.Replicas(), c.Damaged(), since})
	})
	d.begin("uploads")
	s.store.Open.Uploads.Scan(func(id dfs.UploadID, u *upload.Upload) bool {
		r := uploadJSON{
			ID: id, Parent: u.Parent, Name: u.Name, Base: u.Base, Overwrite: u.Overwrite, Key: u.Key,
			Replication: u.Replication, ChunkSize: u.ChunkSize, TouchedMS: u.Touched, Sealed: u.Sealed, Size: u.Size,
		}
		for _, a := range u.Allocated {
			r.Allocated = append(r.Allocated, allocatedJSON{a.ID, a.Targets})
		}
		return d.record(r)
	})
	s.store.Open.Pools.Scan(func(id dfs.UploadID, p *upload.Pool) bool {
		return d.record(poolJSON{id, p.Touched, p.First, p.Reserved, p.Left})
	})
	d.begin("requests")
	s.requests.Scan(func(known *request.Response) bool {
		r := requestJSON{
			ID: known.ID, Index: known.Index, Command: number(known.Command), At: known.Result.Index, Upload: uint64(known.Result.Upload),
			First: uint64(known.Result.First), Count: known.Result.Count, Path: known.Result.Path, Size: known.Result.Size,
			Parent: known.Result.Parent, Node: known.Result.Node, Need: known.Result.NeedInventory, More: known.Result.More,
		}
		if known.Digest != 0 {
			r.Digest = fmt.Sprintf("%016x", known.Digest)
		}
		if known.Err != nil {
			r.Code, r.Message = known.Err.Code, known.Err.Message
		}
		return d.record(r)
	})
	if s.level > 1 {
		d.begin("lost")
		for _, r := range s.store.Lost {
			d.record(lostJSON{r.First, r.Count})
		}
	}
	return d.finish()
}

func referenceNodes(t testing.TB, s *State) []byte {
	d := &reference{t: t}
	header := nodesHeader{Format: 1, ClusterID: s.clusterID, AppliedIndex: s.applied, NextNode: s.store.Nodes.Next, Secured: s.policy.Required, Epoch: s.policy.Epoch}
	if s.level > 1 {
		header.Format, header.Needs, header.Level, header.Generation = 2, s.needs, s.level, &s.generation
	}
	d.header(header)
	d.begin("nodes")
	s.store.Nodes.Rows.Scan(func(_ NodeNum, n *fleet.Row) bool {
		swept := ""
		if n.Forgotten {
			swept = n.Swept.String()
		}
		return d.record(nodeJSON{
			Num: n.Num, ID: n.ID, URL: n.URL, Rack: n.Rack, Instance: n.Instance,
			Incarnation: n.Incarnation, Seq: n.Seq, Capacity: n.Capacity, Used: n.Used, Free: n.Free,
			Writable: n.Writable, Liveness: n.Liveness, Service: n.Service, LastHeartbeatMS: n.LastHeartbeat,
			Count: n.Count, Held: n.Held, Digest: n.Digest, Inventoried: n.Inventoried, Healed: n.Healed, Forgotten: n.Forgotten, Swept: swept,
		})
	})
	d.begin("members")
	for _, m := range s.Members() {
		r := memberJSON{ID: m.ID, Instance: m.Instance, URL: m.URL, RaftAddr: m.RaftAddr, Removed: m.Removed, Term: m.Term, Durable: m.Durable}
		if m.Incarnation != (Incarnation{}) {
			r.Incarnation, r.Nonce = m.Incarnation.Count, fmt.Sprintf("%016x", m.Incarnation.Nonce)
		}
		d.record(r)
	}
	if s.level >= AccessLevel {
		referenceAccess(d, s)
	}
	d.begin("unconfirmed")
	s.store.Unconfirmed.Scan(func(r storage.Replica) bool { return d.record(replicaJSON{r.Node, r.Chunk, r.Since}) })
	d.begin("orphans")
	s.store.Orphans.Scan(func(o storage.OrphanReplica) bool {
		_, unissued := s.store.Unissued.Get(o.Chunk)
		return d.record(orphanJSON{Node: o.Node, Chunk: o.Chunk, Since: o.Since, Unissued: unissued})
	})
	return d.finish()
}

func referenceAccess(d *reference, s *State) {
	d.begin("secrets")
	for _, secret := range s.policy.Secrets {
		d.record(struct {
			Fingerprint dfs.Fingerprint `json:"fingerprint"`
			Certificate string          `json:"certificate"`
			Dropped     bool            `json:"dropped,omitempty"`
		}(secret))
	}
	d.begin("enrolments")
	for _, e := range s.policy.Nodes {
		d.record(struct {
			ID      dfs.NodeID      `json:"id"`
			Key     dfs.Fingerprint `json:"key,omitempty"`
			Waiting []any           `json:"waiting,omitempty"`
		}{e.ID, e.Key, objectsOf("key", e.Waiting)})
	}
	d.begin("keys")
	for _, k := range s.Keys() {
		d.record(struct {
			ID         dfs.KeyID       `json:"id"`
			Generation uint64          `json:"generation"`
			Sealed     string          `json:"sealed,omitempty"`
			By         dfs.Fingerprint `json:"sealed_by,omitempty"`
			Maker      dfs.KeyID       `json:"maker,omitempty"`
			Root       dfs.Path        `json:"root"`
			Grants     []any           `json:"grants,omitempty"`
		}{k.ID, k.Generation, k.Secret.Text, k.Secret.By, k.Maker, k.Root, objectsOf("grant", dfs.FormatGrants(k.Grants))})
	}
}

func objectsOf[T any](name string, values []T) (objects []any) {
	for _, value := range values {
		objects = append(objects, map[string]T{name: value})
	}
	return objects
}

func sameAsReference(t *testing.T, s *State) {
	t.Helper()
	files, nodes := documents(t, s)
	// The reference knows those of files below level 4, and of nodes below 6. Later ones are made of the same kinds of fields.
	if want := referenceFiles(t, s); !json.Valid(files) || s.level < NamespaceLevel && !bytes.Equal(files, want) {
		t.Fatalf("%s is\n%s\nand encoding/json writes\n%s", snapshot.Files, files, want)
	}
	if want := referenceNodes(t, s); !json.Valid(nodes) || s.level < GrantsLevel && !bytes.Equal(nodes, want) {
		t.Fatalf("%s is\n%s\nand encoding/json writes\n%s", snapshot.Nodes, nodes, want)
	}
}

func TestDocumentsAreWhatEncodingJSONWrites(t *testing.T) {
	t.Run("empty", func(t *testing.T) { sameAsReference(t, newState()) })
	t.Run("busy", func(t *testing.T) { sameAsReference(t, busyRig(t).m.Freeze()) })
	t.Run("random", func(t *testing.T) {
		m := New(nil)
		d := newDriver(t, m)
		for i := range *stepsFlag {
			_, _ = m.Apply(uint64(i+1), d.next()) // rejections are fine
			if i%100 == 0 {
				sameAsReference(t, m.Freeze())
			}
		}
	})
	t.Run("extremes", func(t *testing.T) {
		s := restored(t, busyRig(t).m).Freeze() // records of its own
		s.applied, s.tree.NextID, s.store.NextChunk, s.store.Open.Next = 1<<64-1, 1<<64-1, 1<<64-1, 1<<64-1
		n, _ := s.store.Nodes.Rows.Get(1)
		n.Incarnation, n.Seq, n.Capacity, n.Free, n.Digest = 1<<64-1, 1<<64-1, -1<<63, 1<<63-1, 1<<64-1
		n.URL, n.Rack = "\"\\/\b\f\n\r\t\x00\x1f\x7f", "<&>\u2028\u2029\xff\u00e9\U0001f600"
		s.clock = -5
		sameAsReference(t, s)
		s.requests.Add(&request.Response{ID: "x", Index: 1<<64 - 1, Result: Result{
			Index: 1<<64 - 1, Upload: 1<<64 - 1, First: 1<<64 - 1, Count: -1, Size: -1, Node: 5, NeedInventory: []NodeNum{1, 4}, More: true,
		}})
		s.requests.Add(&request.Response{ID: "y", Err: &dfs.Error{Message: "a message without a code"}})
		sameAsReference(t, s)
	})
}
