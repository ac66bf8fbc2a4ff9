//go:build linux

package system

import (
	"fmt"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
)

// The procedures in this file check invariant 4: a restore gives back all that it promises.

func restoreSnapshot(r *run) {
	const dir = "/users"
	r.apply(route{cliProtocol, alice}, putting(r.newName(dir+"/a"), r.newContent()))
	snapshot := snapshotOf(r, dir)
	r.work(25)
	r.must("snapshot", "restore", dir, path.Base(snapshot))
	r.trash = nil // their paths may be taken now
	r.moves = nil
	names := r.paths(func(name string, _ file) bool { return strings.HasPrefix(name, dir+"/") && !inSnapshot(name) })
	for _, name := range names {
		now := r.at(name)
		if now.inode != "" {
			r.suspect(name, func(string) bool { return false }) // the manual leaves open which links remain
		}
	}
	for _, name := range names {
		now := r.at(name)
		r.files[name] = r.at(snapshot + strings.TrimPrefix(name, dir))
		if now.doubt != nil {
			r.suspect(name, now.doubt)
		}
	}
	r.verify(r.cluster, restores, "after the restore of a snapshot", names)
}

// restoreBackup loses all NameNodes some time after a backup. Nothing is deleted or overwritten
// meanwhile, so every file must come back as it was.
func restoreBackup(r *run) {
	if r.expiring {
		switchLifecycle(r)
	}
	emptyTrash(r)
	r.settle()
	r.killMounts() // they may still owe changes that have timed out
	backup := r.backUp()
	saved := r.clone()
	r.startMounts()
	for _, dir := range r.areas {
		setStoragePolicyOf(r, dir)
	}
	r.work(25, additive)
	time.Sleep(day / 2) // for compaction, coding and garbage collection
	r.settle()

	first := pick(r.random, r.voters())
	r.troubled = true
	r.killMounts()
	r.bed.Kill()
	for _, id := range r.bed.Servers() {
		if err := os.RemoveAll(r.bed.MetaDir(id)); err != nil {
			r.t.Fatal(err)
		}
	}
	r.must("namenode", "restore", "-id", first, "-meta-dir", r.bed.MetaDir(first), backup)
	r.model = saved
	r.endTemporaryCredentials()
	others := filter(r.bed.Servers(), func(id string) bool { return id != first })
	started := append(sample(r.random, others, len(others)-min(r.weakest, r.random.IntN(2))), first)
	r.bed.Start(started...)
	r.reconnect()
	r.verify(r.cluster, restores, fmt.Sprintf("after the restore of a backup, with %d of %d servers", len(started), len(others)+1), r.below(""))
}

// backUp returns the file of a new namespace backup.
func (c *cluster) backUp() string {
	c.backups++
	backup := c.bed.Path(fmt.Sprintf("%d.dfsbackup", c.backups))
	c.must("admin", "backup", backup)
	return backup
}

// restoreOffsite adds a point to the run's archive, and restores it into a new cluster.
func restoreOffsite(r *run) {
	archive := r.bed.Path("archive")
	r.insist("add an off-site point", func() error {
		c := r.as(runner)
		c.limit = patience
		return errorOf(c.dfs("", "offsite", "run", "/", archive, "--max-delete", "100"))
	})
	r.must("offsite", "verify", archive, "--read-data")
	// Its lifecycle days are real ones, so nothing expires there.
	site := newCluster(r.t, r.history, make([]faults.Server, 3))
	defer site.bed.Kill()
	if _, err := site.operate("offsite", "restore", archive, "dfs:/"); err != nil {
		r.violate(restores, "operator", "an off-site point cannot be restored: %v", err)
	}
	names := filter(r.below(""), func(name string) bool { return !inSnapshot(name) })
	r.verify(site, restores, "after an off-site restore", names)
	r.verifyVersions(site, restores)
	for _, name := range sample(r.random, r.below(secretArea), 1) {
		if _, err := s3Protocol.read(site.as(bob), name); err == nil {
			r.violate(restores, name, "after an off-site restore, bob is no longer denied %s", name)
		}
	}
}

// deleteRetained deletes the chunks that were written between a backup and its restore.
func (c *cluster) deleteRetained() error {
	retained := c.status().Chunks.KeptAside
	if retained == 0 {
		return nil
	}
	return errorOf(c.operate("admin", "kept", "--delete", "--yes-i-lose", strconv.FormatInt(retained, 10)))
}
