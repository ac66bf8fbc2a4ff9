//go:build linux

package bench

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	raftgroup "github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/metadir"
)

// A namespace of millions is seeded: its records are written into the snapshot of a small cluster,
// which is ten times as fast as applying commands. The NameNodes validate them as those of any snapshot.

// origin is where the seeded records go in the state of a cluster.
type origin struct {
	bucket uint64 // the inode of their directory
	inode  uint64 // the first that is free
	chunk  dfs.ChunkID
	clock  int64
	nodes  []int // the numbers of the DataNodes that hold their chunks
}

// records is what a section of a document gains. Each record is given to emit, which does not keep it.
type records func(emit func(record []byte))

// content is the files of a seeded namespace.
type content interface {
	// sections returns the records by the name of their section in files.json.
	sections(origin) map[string]records
	// counts returns how many inodes and chunks there are, whose IDs follow those of the origin.
	counts() (inodes, chunks int)
	// holders appends the places in origin.nodes of those that hold the i-th chunk.
	holders(places []int, i int) []int
	// key returns the path below the bucket of one of the files.
	key(i int) string
}

// jsonDocument is files.json or nodes.json of a small state.
type jsonDocument struct {
	names  []string // in their order, without the checksum
	values map[string]json.RawMessage
}

func (t *turn) parseDocument(write func(io.Writer) error) *jsonDocument {
	var text bytes.Buffer
	t.must(write(&text))
	d := &jsonDocument{values: make(map[string]json.RawMessage)}
	decoder := json.NewDecoder(&text)
	_, err := decoder.Token()
	t.must(err)
	for decoder.More() {
		name, err := decoder.Token()
		var value json.RawMessage
		t.must(err, decoder.Decode(&value))
		if name != "crc32c" {
			d.names = append(d.names, name.(string))
			d.values[name.(string)] = value
		}
	}
	return d
}

func (d *jsonDocument) get(name string, into any) error { return json.Unmarshal(d.values[name], into) }

func (d *jsonDocument) set(name string, value any) (err error) {
	d.values[name], err = json.Marshal(value)
	return err
}

// writeWith writes the document with more records, and with the counts and the checksum that follow.
func (d *jsonDocument) writeWith(w io.Writer, more map[string]records) error {
	var counts map[string]int
	if err := d.get("counts", &counts); err != nil {
		return err
	}
	sum := dfs.NewHash()
	body := bufio.NewWriterSize(io.MultiWriter(w, sum), mib) // Flush returns its first error
	before := "{"
	for _, name := range d.names {
		fmt.Fprintf(body, "%s%q:", before, name)
		before = ",\n"
		switch {
		case name == "counts":
			text, err := json.Marshal(counts)
			if err != nil {
				return err
			}
			body.Write(text)
		case more[name] == nil:
			body.Write(d.values[name])
		default:
			body.Write(bytes.TrimSuffix(d.values[name], []byte("]")))
			count := counts[name]
			more[name](func(record []byte) {
				if count > 0 {
					body.WriteString(",\n")
				}
				count++
				body.Write(record)
			})
			counts[name] = count
			body.WriteByte(']')
		}
	}
	if err := body.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, ",\n\"crc32c\":\"%s\"}\n", dfs.Checksum(sum.Sum32()))
	return err
}

// seed gives the stopped voters of a cluster a snapshot of their state with the content in seededBucket.
// The simulated DataNodes hold its chunks from then on.
func (c *cluster) seed(voters []string, files content, holders []*simulatedNode) {
	t := c.t
	state, remains := c.lastState(voters)
	filesDocument, nodesDocument := t.parseDocument(state.WriteFiles), t.parseDocument(state.WriteNodes)
	var at origin
	var inodes []struct {
		ID   uint64
		Name string
	}
	t.must(filesDocument.get("inodes", &inodes), filesDocument.get("next_inode", &at.inode), filesDocument.get("next_chunk", &at.chunk), filesDocument.get("clock_ms", &at.clock))
	for _, n := range inodes {
		if n.Name == filepath.Base(seededBucket) {
			at.bucket = n.ID
		}
	}
	for _, holder := range holders {
		node, known := state.Node(holder.id)
		if !known {
			t.Fatalf("%s is not in the state", holder.id)
		}
		at.nodes = append(at.nodes, int(node.Num))
	}
	newInodes, newChunks := files.counts()
	t.must(filesDocument.set("next_inode", at.inode+uint64(newInodes)), filesDocument.set("next_chunk", at.chunk+dfs.ChunkID(newChunks)))

	held := make([]holding, len(holders))
	var places []int
	for i := range newChunks {
		places = files.holders(places[:0], i)
		for _, place := range places {
			held[place].count++
			held[place].digest = held[place].digest.Add(at.chunk + dfs.ChunkID(i))
		}
	}
	var rows []map[string]json.RawMessage
	t.must(nodesDocument.get("nodes", &rows))
	for place, holder := range holders {
		holder.held.Store(&held[place])
		row := rows[slices.IndexFunc(rows, func(row map[string]json.RawMessage) bool { return string(row["num"]) == strconv.Itoa(at.nodes[place]) })]
		row["count"] = strconv.AppendInt(nil, held[place].count, 10)
		row["held"] = row["count"]
		row["digest"] = fmt.Appendf(nil, `"%016x"`, uint64(held[place].digest))
	}
	t.must(nodesDocument.set("nodes", rows))

	documents := []snapshot.Document{
		{Name: snapshot.Files, Write: func(w io.Writer) error { return filesDocument.writeWith(w, files.sections(at)) }},
		{Name: snapshot.Nodes, Write: func(w io.Writer) error { return nodesDocument.writeWith(w, nil) }},
	}
	t.must(snapshot.Measure(documents))
	made, err := storeSnapshot(c.raftDir(voters[0]), remains, documents)
	t.must(err)
	for _, id := range voters[1:] { // links spare the disk
		dir := filepath.Join(c.raftDir(id), "snapshots", filepath.Base(made))
		t.must(os.Mkdir(dir, 0o700))
		for _, name := range []string{"meta.json", "state.bin"} {
			t.must(os.Link(filepath.Join(made, name), filepath.Join(dir, name)))
		}
	}
}

func (c *cluster) raftDir(id string) string { return filepath.Join(c.MetaDir(id), "raft") }

// lastState returns the state of the voter that has the longest log.
func (c *cluster) lastState(voters []string) (state *fsm.State, newest raftgroup.Remains) {
	for _, id := range voters {
		machine := fsm.New(nil)
		remains, err := raftgroup.Salvage(c.raftDir(id), &metadir.StateMachine{Machine: machine, OnState: func(dfs.ClusterID, uint64) {}})
		c.t.must(err)
		if remains.NewerThan(newest) {
			state, newest = machine.Freeze(), remains
		}
	}
	return state, newest
}

// storeSnapshot returns the directory of a new snapshot that covers the whole log. It ends one entry beyond
// the log, so a NameNode drops the log, and a new member needs the snapshot.
func storeSnapshot(raftDir string, log raftgroup.Remains, documents []snapshot.Document) (string, error) {
	store, err := raft.NewFileSnapshotStoreWithLogger(raftDir, 2, hclog.NewNullLogger())
	if err != nil {
		return "", err
	}
	var group raft.Configuration
	for _, m := range log.Members {
		group.Servers = append(group.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.RaftAddr)})
	}
	_, addresses := raft.NewInmemTransport("") // it only spells them
	defer addresses.Close()
	sink, err := store.Create(raft.SnapshotVersionMax, log.Index+1, log.Term, group, log.Index, addresses)
	if err != nil {
		return "", err
	}
	if err := snapshot.Write(sink, documents); err != nil {
		return "", errors.Join(err, sink.Cancel())
	}
	return filepath.Join(raftDir, "snapshots", sink.ID()), sink.Close()
}
