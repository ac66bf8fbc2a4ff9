package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// syncUnderQuota repeats a sync job under a quota that soon holds its file only once. The job must go on.
// Neither it nor an upload by WebDAV that fills the quota may take from the trash what a person has put there.
func syncUnderQuota(r *run) {
	const size = 100_000
	r.names++
	dir := fmt.Sprintf("/users/job%d", r.names)
	deleted, synced := dir+"/deleted", dir+"/synced"
	source := r.t.TempDir()
	do := func(input string, args ...string) {
		r.insist(fmt.Sprint("run as alice ", args), func() error { return errorOf(r.as(alice).dfs(input, args...)) })
	}
	r.must("mkdir", "-p", dir)
	r.must("quota", "set", dir, "--bytes", fmt.Sprint(4*size))
	kept := r.randomBytes(size)
	do(kept, "put", "-f", "-", deleted)
	expires := time.Now().Add(r.TrashExpiry)
	do("", "rm", "-f", deleted)

	var last string
	for i := range 5 {
		last = r.randomBytes(size * min(1+i, 3))
		if err := os.WriteFile(filepath.Join(source, "synced"), []byte(last), 0o644); err != nil {
			r.t.Fatal(err)
		}
		do("", "sync", "--checksum", source, "dfs:"+dir)
	}
	contents := map[string]string{deleted: kept, synced: last}
	r.insist("fill the quota of "+dir+" by WebDAV", func() error { return davProtocol.put(r.as(alice), dir+"/filler", kept) })
	do("", "rm", "-f", dir+"/filler")
	r.insist("restore "+deleted, func() error {
		err := errorOf(r.as(alice).dfs("", "trash", "restore", deleted))
		if err != nil && time.Now().After(expires) { // the syncs took longer than the trash keeps it
			delete(contents, deleted)
			return nil
		}
		return err
	})
	for name, want := range contents {
		var got string
		r.insist("read "+name, func() (err error) {
			got, err = cliProtocol.read(r.as(alice), name)
			return err
		})
		if got != want {
			r.violate(durability, name, "after syncs under a quota, %s has %s, want %s", name, describe(got), describe(want))
		}
	}
	r.must("rm", "-r", "-f", "--permanent", dir)
	r.did("synced five versions into %s", dir)
}
