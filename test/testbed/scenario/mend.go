package scenario

import (
	"fmt"
	"regexp"

	"github.com/dfs-go/dfs-go/health"
)

// mendFromOffsite destroys a chunk that a file and a snapshot share, after users have gone on from
// the last off-site point. The advice of the status must bring both back, and undo no later work.
func mendFromOffsite(r *run) {
	const (
		dir  = "/users/mended" // above all storage policies; the users leave it alone
		name = dir + "/file"
		kept = dir + "/.snapshot/before/file"
	)
	r.settle()
	r.must("mkdir", "-p", dir)
	lostChunks := 1
	if r.Pairs { // the file is cut into the shards of one stripe, and each server keeps some of it
		r.must("policy", "set", dir, "--allow-weaker", "--redundancy", "4+2", "--encode-after", "0s")
		lostChunks = 3
	}
	content := r.randomBytes(700_000)
	r.insist("fill "+dir, func() error { return cliProtocol.put(r.as(root), name, content) })
	if r.Pairs {
		r.must("policy", "wait", dir)
	}
	r.settle()
	archive, key := addOffsitePoint(r)
	r.must("snapshot", "create", dir, "before")
	r.work(15)
	r.settle()
	chunks := r.chunksOf(name)
	for _, chunk := range chunks[:min(lostChunks, len(chunks))] {
		for _, replica := range chunk.Replicas {
			r.corrupt(name, replica, 100_000)
		}
	}
	r.scrub()

	advice := regexp.MustCompile("`dfs offsite restore '?" + regexp.QuoteMeta(archive) + "'? dfs:/ --mend-only`")
	r.insist("read how to mend "+name, func() error {
		var status health.Status
		if err := r.report(&status, "status"); err != nil {
			return err
		}
		if !advice.MatchString(fmt.Sprint(status.Findings)) {
			return fmt.Errorf("the status has no such advice: %v", status.Findings)
		}
		return nil
	})
	r.must("offsite", "restore", archive, "dfs:/", "--mend-only", "--encryption-key", key)
	for _, mended := range []string{name, kept} {
		if got, err := r.download(mended); err != nil || got != content {
			r.violate(restores, name, "after the advice of the status, %s has %s: %v", mended, describe(got), err)
		}
	}
	r.settle()
	checkMargin(r)
	r.must("snapshot", "rm", dir, "before")
	r.must("rm", "-r", "-f", "--permanent", dir)
	r.verify(r.cluster, restores, "after mending", r.below(""))
	r.did("mended %s", name)
}
