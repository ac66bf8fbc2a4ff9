package scenario

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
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
	r.did("restored %s", snapshot)
}

// addOffsitePoint returns the run's archive and the file of its key.
func addOffsitePoint(r *run) (archive, key string) {
	archive, key = r.bed.Path("archive"), r.bed.Path("archive.key")
	if _, err := os.Stat(key); err != nil {
		r.must("offsite", "keygen", key)
	}
	args := []string{"offsite", "run", "/", archive, "--encryption-key", key, "--max-delete", "100", "--with-keys"}
	r.must("admin", "grant", string(runner), "backup-keys")
	r.insist("add an off-site point", func() error {
		c := r.as(runner)
		c.limit = r.Timeout
		return errorOf(c.dfs("", args...))
	})
	return archive, key
}

// restoreOffsite adds a point to the run's archive, and restores it with its keys into a new cluster
// with equal disks. A server of that dies meanwhile.
func restoreOffsite(r *run) {
	coded := makeCodedDirectory(r)
	stored := r.storedBytes(coded)
	archive, key := addOffsitePoint(r)
	r.must("offsite", "verify", archive, "--encryption-key", key, "--read-data")

	equal := Site{TrueDays: true} // so that nothing expires there
	for _, id := range r.bed.Servers() {
		machine := Machine{Rack: r.machines[id].Rack}
		for _, dir := range r.bed.Dirs(id) {
			machine.Rooms = append(machine.Rooms, r.spaces[dir])
		}
		equal.Machines = append(equal.Machines, machine)
	}
	site := newCluster(r.history, r.Driver, equal)
	defer site.bed.Kill()
	if r.Pairs {
		allowPairs(site)
	}
	for u := range grants {
		site.must("admin", "key", "rm", string(u))
	}
	restore := site.bed.Command("", "offsite", "restore", archive, "dfs:/", "--encryption-key", key)
	var err error
	var restoring sync.WaitGroup
	defer restoring.Wait()
	restoring.Go(func() { _, err = execute(restore, "", r.Timeout) })
	time.Sleep(r.upTo(10 * r.Operation))
	victim := pick(r.random, site.bed.Servers())
	r.record("operator: %s of the new site dies during the restore, and starts again", victim)
	site.bed.Kill(victim)
	site.bed.Start(victim)
	restoring.Wait()
	if err != nil {
		r.violate(restores, "operator", "an off-site point cannot be restored: %v", err)
	}
	site.bed.WaitReady()
	if now := site.storedBytes(coded); now > stored*5/4 { // stripes may be filled differently
		r.violate(restores, coded, "after an off-site restore, %s takes %d bytes on disks, and took %d", coded, now, stored)
	}
	r.must("rm", "-r", "-f", "--permanent", coded)
	site.keys = r.keys // S3 clients need only the new endpoint
	for _, name := range sample(r.random, filter(r.below("/s3"), func(name string) bool { return !inSnapshot(name) }), 1) {
		if _, err := s3Protocol.read(site.as(alice), name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.violate(restores, name, "after an off-site restore, alice cannot read %s with her old key: %v", name, err)
		}
	}
	for _, dir := range r.areas {
		if had, has := r.storagePolicy(dir).Settings, site.storagePolicy(dir).Settings; !slices.Equal(had, has) {
			r.violate(restores, dir, "after an off-site restore, %s has the policy %v, and had %v", dir, has, had)
		}
	}
	names := filter(r.below(""), func(name string) bool { return !inSnapshot(name) })
	r.verify(site, restores, "after an off-site restore", names)
	r.verifyVersions(site, restores)
	r.did("restored %d files into a new cluster", len(names))
	for _, name := range sample(r.random, r.below(secretArea), 1) {
		if _, err := s3Protocol.read(site.as(bob), name); err == nil {
			r.violate(restores, name, "after an off-site restore, bob is no longer denied %s", name)
		}
	}
}

// makeCodedDirectory returns one that is small only while it is coded and its two files share their
// chunks. Unlike the areas it has never had another policy, so its space can be compared.
func makeCodedDirectory(r *run) string {
	const dir = "/users/coded"
	r.must("mkdir", "-p", dir)
	setErasureCode(r, dir, "0s")
	data := r.randomBytes(2 << 20)
	r.insist("fill "+dir, func() error { return cliProtocol.put(r.as(root), dir+"/original", data) })
	r.must("cp", "-f", dir+"/original", dir+"/copy")
	return dir
}

// storedBytes returns what a directory takes on the disks once it is stored as its policy says.
func (c *cluster) storedBytes(dir string) int64 {
	c.must("policy", "wait", dir)
	policy := c.storagePolicy(dir)
	c.record("operator: %s has %d bytes, %d of them coded, and takes %d", dir, policy.Bytes, policy.Coded, policy.Stored)
	return policy.Stored
}

func (c *cluster) storagePolicy(dir string) (policy client.Policy) {
	c.insist("read the policy of "+dir, func() error { return c.report(&policy, "policy", "show", dir) })
	return policy
}

// deleteRetained deletes the chunks that were written between a backup and its restore.
func (c *cluster) deleteRetained(status health.Status) error {
	retained := status.Chunks.KeptAside
	if retained == 0 {
		return nil
	}
	return errorOf(c.operate("admin", "kept", "--delete", "--yes-i-lose", strconv.FormatInt(retained, 10)))
}
