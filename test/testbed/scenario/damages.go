package scenario

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
)

// damages destroy replicas, or use up the space.
var damages = []row{
	{"corrupt one replica", corruptOneReplica, lossy},
	{"corrupt another block of each replica", corruptScattered, lossy},
	{"corrupt two shards of a coded file", corruptCodedFile, several},
	{"corrupt all replicas", corruptAllReplicas, 0},
	{"corrupt all replicas, and mend them from off site", mendFromOffsite, 0},
	{"empty some chunk files in a crash", emptyChunkFiles, lossy},
	{"lose a meta-dir", loseMetaDir, several},
	{"break and replace a disk", breakDisk, lossy | resizes},
	{"lose and replace a server", loseServer, lossy | resizes},
	{"fill the cluster with files", fillCluster, 0},
}

// chunksOf returns the chunks of a file, with the replicas that are on disks now.
func (c *cluster) chunksOf(name string) (chunks []admin.Chunk) {
	decoder := json.NewDecoder(strings.NewReader(c.must("--json", "--no-glob", "admin", "locate", name)))
	for decoder.More() {
		var chunk admin.Chunk
		if err := decoder.Decode(&chunk); err != nil {
			c.t.Fatal(err)
		}
		chunk.Replicas = filter(chunk.Replicas, func(replica admin.Replica) bool { return replica.State == "held" })
		chunks = append(chunks, chunk)
	}
	return chunks
}

// corrupt inverts one byte of a replica, unless the cluster has just removed it.
func (r *run) corrupt(name string, replica admin.Replica, offset int64) (found bool) {
	r.troubled = true
	r.damaged = true
	r.record("corrupt %s at %d of %s", name, offset, replica.File)
	err := invertByte(replica.File, replica.Offset+offset)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	r.check(err)
	return true
}

func invertByte(file string, offset int64) error {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var b [1]byte
	_, err = f.ReadAt(b[:], offset)
	return errors.Join(err, errorOf(f.WriteAt([]byte{^b[0]}, offset)), f.Sync(), f.Close())
}

// scrub runs until a pass finds no more damage.
func (c *cluster) scrub() { c.must("admin", "scrub", "--wait") }

func corruptOneReplica(r *run) {
	for _, name := range sample(r.random, filter(r.changeable(), func(name string) bool { return !isOdd(name) }), 1) {
		for _, chunk := range sample(r.random, r.chunksOf(name), 1) {
			for _, replica := range sample(r.random, chunk.Replicas, 1) {
				if r.corrupt(name, replica, 0) {
					r.did("corrupted the replica of %s on %s", name, replica.Node)
				}
			}
		}
		r.focus = name
	}
	r.work(15)
	r.scrub()
}

// corruptNewFile damages each replica of a file that shares its one chunk with no other. The bad
// bytes of two replicas are stride apart.
func corruptNewFile(r *run, stride int64) (name string) {
	name = r.newName("/users") // above all storage policies
	if r.apply(route{davProtocol, alice}, putting(name, r.randomBytes(700_000))) {
		r.settle()
		replicas := r.chunksOf(name)[0].Replicas
		corrupted := 0
		for i, replica := range replicas {
			if r.corrupt(name, replica, 100_000+int64(i)*stride) {
				corrupted++
			}
		}
		if corrupted > 0 && corrupted == len(replicas) {
			r.did("corrupted all %d replicas of %s", corrupted, name)
		}
	}
	for _, w := range routesTo(protocols, name) {
		if w.user == alice {
			_ = r.read(w, name) // an error is right, and wrong bytes are not
		}
	}
	return name
}

func corruptScattered(r *run) {
	name := corruptNewFile(r, 140_000)
	r.scrub()
	r.verify(r.cluster, durability, "with a good replica of each block", []string{name})
	r.insist("delete "+name, func() error { return r.erase(name) })
	r.retire(name)
}

// corruptCodedFile damages two shards, each in another block. Their stripe may have only one of parity.
func corruptCodedFile(r *run) {
	const dir = "/users/scans"
	r.settle()
	r.must("mkdir", "-p", dir)
	setErasureCode(r, dir, "0s")
	name := r.newName(dir)
	if !r.apply(route{cliProtocol, alice}, putting(name, r.randomBytes(400_000))) {
		return
	}
	policy := r.must("policy", "wait", dir)
	chunks := r.chunksOf(name) // a file of this size is cut into shards of more than one block
	explained := strings.Contains(policy, "they stay replicas, which survive the loss of a rack") ||
		strings.Contains(policy, "replication 2 on") && r.racks() == 2 // one shard in each rack leaves no room for a code
	if len(chunks[0].Replicas) > 1 && !explained {
		r.violate(reports, name, "'policy wait' has ended, and the file is not coded:\n%s", policy)
	}
	first := r.corrupt(name, chunks[0].Replicas[0], 0)
	second := r.corrupt(name, chunks[1].Replicas[0], chunks[1].Size-1)
	if first && second && len(chunks[0].Replicas) == 1 {
		r.did("corrupted two shards of %s", name)
	}
	_ = r.read(route{davProtocol, alice}, name) // an error is right, and wrong bytes are not
	r.scrub()
	r.verify(r.cluster, durability, "with enough good shards for each block", []string{name})
	r.must("rm", "-r", "-f", "--permanent", dir)
	r.retire(name)
}

// racks returns in how many racks the servers stand.
func (r *run) racks() int {
	racks := make(map[string]bool)
	for _, id := range r.bed.Servers() {
		racks[r.machines[id].Rack] = true
	}
	return len(racks)
}

func corruptAllReplicas(r *run) {
	name := corruptNewFile(r, 0)
	r.insist("delete "+name, func() error { return r.erase(name) })
	r.retire(name)
}

func loseServer(r *run) {
	id := pick(r.random, r.bed.Servers())
	replaceServer(r, id)
	r.did("replaced %s", id)
}

// replaceServer leaves it to the advice of the status to remove the old one.
func replaceServer(r *run, id string) {
	r.record("operator: %s is lost", id)
	r.troubled = true
	r.bed.Retire(id)
	r.work(15)
	addServer(r)
}
