package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Every round begins with a namespace backup, and some restore it at their end. Whatever has happened
// between the two, every file must come back as it was, unless the status has said that it will not.

// restoreRow is the procedure that always ends with a restore.
const restoreRow = "restore a namespace backup"

// restoreOneIn is how many of the other rounds there are for one that ends with a restore.
const restoreOneIn = 5

// roundBackup is a backup, and what the run knew when it was taken.
type roundBackup struct {
	file      string
	began     time.Time
	model     *model
	voters    []string
	number    int // among the backups of the cluster
	rotations int
}

func (c *cluster) metaDir(id string) string { return filepath.Join(c.bed.Dir(id), "meta") }

// backUp returns the file of a new namespace backup.
func (c *cluster) backUp() string {
	c.backups++
	backup := c.bed.Path(fmt.Sprintf("%d.dfsbackup", c.backups))
	args := []string{"admin", "backup", backup}
	if c.Encrypted {
		args = append(args, "--unencrypted")
	}
	c.must(args...)
	return backup
}

// backUpForRestore takes a backup that has exactly what the model has.
func backUpForRestore(r *run) *roundBackup {
	r.settle()
	r.killMounts() // they may still owe changes that have timed out
	b := &roundBackup{voters: r.voters(), began: time.Now(), rotations: r.rotations}
	b.file = r.backUp()
	b.number = r.backups
	b.model = r.clone()
	r.startMounts()
	return b
}

// wearOutBackup makes garbage of what the round's backup names.
func wearOutBackup(r *run) {
	for _, dir := range r.areas {
		setStoragePolicyOf(r, dir)
	}
	r.work(25)
	if r.random.IntN(2) == 0 {
		churn(r)
	}
	time.Sleep(max(r.Day/2, 4*r.DownAfter)) // for compaction, coding and garbage collection
}

// whyNotRestore returns "" if the manual promises that the backup restores all its files.
func whyNotRestore(r *run, b *roundBackup) string {
	switch loss := r.status().BackupLoss; {
	case r.backups > b.number:
		return "the status has asked for a new backup"
	case !loss.Until.Before(b.began.Truncate(time.Millisecond)):
		return "the status calls the backups until " + loss.Until.Format(time.StampMilli) + " incomplete"
	case r.rotations > b.rotations:
		// "A NameNode that is restored from such a backup stops" (docs/runbooks/secret.md). A drill runs the steps for that.
		return "the backup needs the secret of its time"
	}
	return ""
}

// restoreBackup loses all NameNodes, and follows the runbook. Up to a number of servers stay off until the files were read.
func restoreBackup(r *run, b *roundBackup, stayOff int) (restored bool) {
	r.record("== restore the backup of this round")
	r.settle()
	if reason := whyNotRestore(r, b); reason != "" {
		r.t.Log("restores nothing: ", reason)
		r.record("operator: restores nothing: %s", reason)
		return false
	}
	r.t.Log("restores the backup of this round")
	first := pick(r.random, filter(r.voters(), func(id string) bool { return slices.Contains(b.voters, id) })) // a vote may have moved
	r.troubled = true
	forgotten := r.mounts // nobody has unmounted them
	r.mounts = make(map[user]mountPoint)
	r.bed.Kill()
	for _, id := range r.bed.Servers() {
		r.check(os.RemoveAll(r.metaDir(id)))
	}
	r.must("namenode", "restore", "-id", first, "-meta-dir", r.metaDir(first), b.file)
	r.model = b.model
	if time.Since(b.began) > longestNight {
		r.uploads = nil // they expire again
	}
	r.endTemporaryCredentials()
	others := filter(r.bed.Servers(), func(id string) bool { return id != first })
	started := append(sample(r.random, others, len(others)-min(len(others), stayOff)), first)
	r.bed.Start(started...)
	r.reconnect()
	r.verify(r.cluster, restores, fmt.Sprintf("after the restore of a backup, with %d of %d servers", len(started), len(others)+1), r.below(""))
	checkFenced(r, forgotten)
	r.settle()
	r.verifyVersions(r.cluster, restores)
	checkWriteWhenHealthy(r)
	checkTemporaryCredentials(r)
	return true
}

// checkFenced checks that the mounts from before a restore change nothing, and then kills them.
func checkFenced(r *run, mounts map[user]mountPoint) {
	for _, u := range mountUsers {
		m, runs := mounts[u]
		if !runs {
			continue
		}
		r.mounts[u] = m
		name := r.newName(r.areas[0])
		if err := r.as(u).mounted(func(m FileSystem) error { return writeWhole(m, name, "late") }); err == nil {
			r.violate(restores, name, "the mount of %s, which is from before the restore, has written %s", u, name)
		}
		r.killMount(u)
	}
}
