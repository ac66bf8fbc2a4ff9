package scenario

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

// dataDisks returns the data directories of a server that are not on its system disk.
func (c *cluster) dataDisks(id string) []string {
	return filter(c.bed.Dirs(id), func(dir string) bool { return filepath.Dir(dir) != c.bed.Dir(id) })
}

// pickDataDisk returns a disk that can go away while its server stays. A server without one gets one.
func pickDataDisk(r *run) (id, dir string) {
	id = pick(r.random, r.bed.Servers())
	if len(r.dataDisks(id)) == 0 {
		r.must("admin", "disk", "add", id, r.newDisk(id))
		r.work(12)
		r.settle()
	}
	return id, pick(r.random, r.dataDisks(id))
}

// exchangeDisk gives a running server a new disk, and removes one of its others. That destroys
// no replica, so it also befalls files that have only one.
func exchangeDisk(r *run) {
	id := pick(r.random, r.bed.Servers())
	old := pick(r.random, r.bed.Dirs(id))
	addDiskOnline(r, id)
	r.work(10)

	interrupt(r, id, "admin", "disk", "remove", id, old)
	removeDisk(r, id, old)
}

// removeDiskWithoutSpace takes a failing disk out of a server whose other disks are full.
func removeDiskWithoutSpace(r *run) {
	id := pick(r.random, r.bed.Servers())
	if len(r.bed.Dirs(id)) == 1 {
		addDiskOnline(r, id)
		r.settle()
	}
	for r.Pairs && len(r.dataDisks(id)) < 3 { // pairs need two disks after the removal
		r.must("admin", "disk", "add", id, r.newDisk(id))
	}
	dirs := shuffled(r.random, r.bed.Dirs(id))
	r.troubled = true
	for _, dir := range dirs[1:] {
		r.undo = append(r.undo, r.bed.LeaveSpace(dir, 0))
	}
	makeRoomForLastCopies(r, id, dirs[0])
	removeDisk(r, id, dirs[0], "--reduce-redundancy")
}

// makeRoomForLastCopies begins the removal, and adds a disk if chunks that no other server has do not fit:
// "Chunks without a copy elsewhere, such as erasure-coded ones, must still fit" (docs/runbooks/disks.md).
// The disks tell that, and not the status, which counts neither the chunks of abandoned uploads nor the parity of dissolved stripes.
// A replica that another server has, and that is not given up, gets no disk.
func makeRoomForLastCopies(r *run, id, old string) {
	const mostSpare = 1 << 30 // a drain leaves 5 % of all disks free, also of the full ones, but no more than this
	r.record("operator: remove %s, which may hold last copies", old)
	_ = eventually(r.Timeout/3, func() error { // removeDisk reports a removal that does not end
		_, err := r.operate("--timeout", "10s", "admin", "disk", "remove", id, old, "--reduce-redundancy")
		if err != nil && strings.Contains(err.Error(), "no other server confirms") && r.readDisks().hasLastCopy(location{id, old}) {
			r.must("admin", "disk", "add", id, r.newDiskWith(id, mostSpare+randomSpace(r.random)))
			return nil
		}
		return err
	})
}

var noSpaceForDrain = regexp.MustCompile(`have room for|the disk is full|other disks are too little for them`)

// removeDisk accepts a rejection for lack of room.
func removeDisk(r *run, id, old string, flags ...string) {
	remove := append([]string{"admin", "disk", "remove", id, old}, flags...)
	noSpace := false
	r.insist("remove "+old, func() error {
		_, err := r.operate(remove...)
		noSpace = err != nil && noSpaceForDrain.MatchString(err.Error())
		if noSpace {
			return nil
		}
		return err
	})
	if noSpace {
		r.must("admin", "disk", "add", id, old) // cancels a drain that has begun
	} else {
		r.check(os.RemoveAll(old))
		r.bed.ForgetDisk(id, old)
		r.did("removed a disk of %s", id)
	}
	r.settle()
	r.verify(r.cluster, durability, "after the removal of a disk", r.below(""))
}

func addDiskOnline(r *run, id string) {
	dir := r.newDisk(id)
	add := []string{"admin", "disk", "add", id, dir}
	interrupt(r, id, add...)
	r.must(add...)
}

// interrupt runs a command of the operator while users work and its server dies.
func interrupt(r *run, id string, args ...string) {
	command := r.bed.Command("", append([]string{"--timeout", "3s"}, args...)...)
	r.record("operator: dfs %s, while %s dies", strings.Join(args, " "), id)
	r.troubled = true
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _, _ = execute(command, "", r.Timeout) }) // the caller repeats it
	pick(r.random, []func(*run, []string){kill, cutPower})(r, []string{id})
	r.heal()
	r.bed.WaitReady()
}

func (r *run) newDisk(id string) (dir string) { return r.newDiskWith(id, randomSpace(r.random)) }

func (r *run) newDiskWith(id string, freeSpace int64) (dir string) {
	dir = r.bed.NewDisk(id, freeSpace)
	r.spaces[dir] = freeSpace
	return dir
}

func addDisk(r *run) {
	id := pick(r.random, r.bed.Servers())
	r.restart(id, "--data-dir", r.newDisk(id))
	r.work(15)
	r.did("added a disk to %s", id)
}

func breakDisk(r *run) {
	id, dir := pickDataDisk(r)
	r.record("operator: the disk of %s breaks", dir)
	r.troubled = true
	r.bed.BreakDisk(dir)
	r.work(20)
	r.verify(r.cluster, durability, "with a dead disk", r.below(""))
	r.did("broken a disk of %s", id)
	switch {
	case len(r.bed.Dirs(id)) == 1:
		replaceServer(r, id)
	case r.random.IntN(2) == 0:
		r.must("admin", "disk", "remove", id, dir)
		r.bed.ForgetDisk(id, dir)
		addDiskOnline(r, id)
	default:
		r.bed.ForgetDisk(id, dir)
		r.restart(id, "--drop-data-dir", dir)
		r.bed.WaitReady()
		r.restart(id, "--data-dir", r.newDisk(id))
	}
}
