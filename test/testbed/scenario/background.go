package scenario

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
)

// The procedures in this file meet the cluster's background work half way.

// runDatabase syncs small writes all over one file, until the leader compacts it between them.
func runDatabase(r *run) {
	const pageSize, pages, writes, writesPerSync = 256, 2048, 1200, 10
	r.settle()
	name := r.newName("/users")
	content := r.randomBytes(pages * pageSize)
	if !r.apply(route{cliProtocol, alice}, putting(name, content)) {
		return
	}
	if r.Simulated { // as on hard disks, so that writes and compactions take long enough to overlap
		for _, id := range r.bed.Servers() {
			r.simulator().SlowDisks(id, 25*time.Millisecond)
			defer r.simulator().SlowDisks(id, 0)
		}
	}
	f := r.open(alice, name, os.O_RDWR)
	if f == nil {
		return
	}
	var err error
	for left := writes; left > 0 && err == nil; left-- {
		page := r.randomBytes(pageSize)
		offset := r.random.IntN(pages) * pageSize
		content = overlay(content, page, offset)
		_, err = f.WriteAt([]byte(page), int64(offset))
		if err == nil && left%writesPerSync == 1 {
			err = f.Sync()
		}
	}
	err = errors.Join(err, f.Close())
	r.record("alice: %d synced writes into %s: %v", writes, name, resultOf(err))
	if err != nil {
		r.evaluateError(route{mountProtocol, alice}, name, "write into "+name, err)
		r.giveUp(name)
		return
	}
	r.set(name, content, time.Now())
	r.verify(r.cluster, durability, "after a database has synced its writes", []string{name})
	r.did("synced %d writes into %s", writes, name)
}

// killDuringCoding waits until coding has removed a replica of a file, and kills the server that has the other.
func killDuringCoding(r *run) {
	const dir = "/users/archive"
	r.settle()
	r.must("mkdir", "-p", dir)
	setErasureCode(r, dir, "1h")
	names := []string{r.newName(dir), r.newName(dir)} // the data of one stripe
	chunks := make(map[string][]admin.Replica)
	for _, name := range names {
		if !r.putChunkFiles(name) {
			return
		}
		chunks[name] = r.chunksOf(name)[0].Replicas
	}
	r.troubled = true
	if r.Simulated { // so that the steps of a conversion take time
		for _, id := range r.bed.Servers() {
			r.undo = append(r.undo, r.simulator().Delay(id, 20*time.Millisecond))
		}
	}
	r.must("policy", "set", dir, "--encode-after", "0s")
	isGone := func(replica admin.Replica) bool {
		_, err := os.Stat(replica.File)
		return errors.Is(err, fs.ErrNotExist)
	}
	trimmed := -1
	for end := time.Now().Add(r.Timeout / 2); time.Now().Before(end) && trimmed < 0; {
		time.Sleep(r.Operation)
		trimmed = slices.IndexFunc(names, func(name string) bool { return slices.ContainsFunc(chunks[name], isGone) })
	}
	name := names[max(0, trimmed)] // the servers may have no room for a stripe
	remaining := slices.DeleteFunc(chunks[name], isGone)
	for _, replica := range sample(r.random, remaining, 1) {
		r.record("operator: %s dies, with one of the %d replicas that %s has left", replica.Node, len(remaining), name)
		r.bed.Kill(replica.Node)
		if trimmed >= 0 {
			r.did("killed %s after coding had removed a replica of %s", replica.Node, name)
		}
	}
	time.Sleep(r.DownAfter / 2)
	r.verify(r.cluster, durability, "without one server", names)
	r.settle()
	r.must("rm", "-r", "-f", "--permanent", dir)
	for _, name := range names {
		r.retire(name)
	}
}
