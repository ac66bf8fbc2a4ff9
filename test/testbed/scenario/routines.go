package scenario

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// The procedures in this file are the small jobs of an ordinary week.

// expect waits for what the cluster must do by itself.
func (c *cluster) expect(invariant, what string, holds func() bool) {
	err := eventually(c.Timeout, func() error {
		if !holds() {
			return fmt.Errorf("waited in vain until %s", what)
		}
		return nil
	})
	if err != nil {
		c.violate(invariant, "operator", "%v", err)
	}
}

func changeSetting(r *run) {
	setting := pick(r.random, [][2]string{
		{"audit", "true"}, {"audit", "false"}, {"gateway-audit", "true"}, {"balance", "false"}, {"balance", "true"}, {"backup-keep", "3"},
	})
	r.must("admin", "config", "set", setting[0], setting[1])
	if got := strings.TrimSpace(r.must("admin", "config", "get", setting[0])); got != setting[1] {
		r.violate(reports, "config", "%s was set to %s, and is %s", setting[0], setting[1], got)
	}
}

// restoreFolder deletes a folder as a desktop does, so that the trash has an item for each file.
func restoreFolder(r *run) {
	r.settle()
	r.names++
	dir := fmt.Sprint("/users/folder", r.names)
	r.must("mkdir", "-p", dir+"/sub")
	names := []string{r.newName(dir), r.newName(dir + "/sub"), r.newName(dir + "/sub")}
	for _, name := range names {
		if !r.apply(route{cliProtocol, alice}, putting(name, r.newContent())) {
			return
		}
	}
	for _, name := range append(names, dir+"/sub", dir) {
		r.insist("have alice delete "+name, func() error { return errorOf(r.as(alice).dfs("", "rm", "-r", "-f", name)) })
	}
	if _, err := r.as(alice).dfs("", "trash", "restore", "--recursive", dir); err != nil {
		r.violate(restores, dir, "alice cannot restore %s: %v", dir, err)
	}
	r.verify(r.cluster, restores, "after the restore of their folder", names)
	r.did("restored %s from five items of the trash", dir)
}

// takeBackASlip keeps the trash for a second by mistake. What is in it stays, also under another leader.
func takeBackASlip(r *run) {
	r.settle()
	name := r.newName("/users")
	if !r.apply(route{cliProtocol, alice}, putting(name, r.newContent())) {
		return
	}
	moveToTrash(r, name)
	r.must("admin", "config", "set", "trash-expiry", "1s")
	r.restart(r.leader())
	time.Sleep(90 * time.Second)
	if status := r.status(); !status.Has(health.SettingSpared) {
		r.violate(reports, "config", "the status does not say that the trash is about to be emptied")
	}
	r.must("admin", "config", "unset", "trash-expiry")
	r.settle()
	for len(r.trash) > 0 {
		restoreFromTrash(r)
	}
	r.did("restored the trash after the slip")
}

func maintain(r *run) {
	id := pick(r.random, r.bed.Servers())
	r.settle()
	_, rejection := r.operate("admin", "reboot-check", "--claim", id)
	r.record("operator: claim the reboot of %s: %v", id, resultOf(rejection))
	if rejection != nil {
		r.must("admin", "server", "maintenance", id)
	}
	r.troubled = true
	r.bed.Stop(id)
	if rejection == nil { // so all files can be read without it
		r.verify(r.cluster, reports, "during a reboot that was allowed", r.below(""))
		r.expectWritesWithout(id)
	}
	r.work(15)
	r.workFor(pick(r.random, r.Absences))
	r.heal()
	r.must("admin", "server", "maintenance", id, "--end")
	r.did("kept %s in maintenance", id)
}

// scheduleSnapshots expects the newest two, also when the leader changes meanwhile.
func scheduleSnapshots(r *run) {
	r.names++
	dir := fmt.Sprint("/users/scheduled", r.names)
	content := r.newContent()
	r.must("mkdir", "-p", dir)
	r.insist("fill "+dir, func() error { return cliProtocol.put(r.as(root), dir+"/file", content) })
	r.must("snapshot", "schedule", dir, "--every", r.DownAfter.String(), "--keep", "2")
	r.restart(r.leader())
	r.workFor(3 * r.DownAfter)
	var names []string
	r.expect(restores, dir+" has two scheduled snapshots", func() bool {
		names, _ = cliProtocol.list(r.as(root), dir+"/.snapshot") // it is asked again
		return len(names) == 2
	})
	r.must("snapshot", "schedule", dir, "--off")
	r.insist("list the snapshots of "+dir, func() (err error) {
		names, err = cliProtocol.list(r.as(root), dir+"/.snapshot")
		return err
	})
	for _, name := range names {
		if got := r.must("cat", dir+"/.snapshot/"+name+"/file"); got != content {
			r.violate(restores, dir, "the snapshot %s has %s, want %s", name, describe(got), describe(content))
		}
		r.must("snapshot", "rm", dir, name)
	}
	r.did("taken the snapshots %v", names)
	r.must("rm", "-r", "-f", "--permanent", dir)
}

// replaceExclusiveMount is the failover of a file server: the second mount has what the first has closed.
func replaceExclusiveMount(r *run) {
	const lease = 30 * time.Second
	r.settle()
	r.names++
	options := MountOptions{Root: fmt.Sprint("/users/share", r.names), Mode: "--exclusive"}
	r.must("mkdir", "-p", options.Root)
	first, kill := r.bed.Mount(r.keys[alice], options)
	content := r.newContent()
	err := writeWhole(first, "/file", content)
	kill()
	if err != nil {
		r.abort(access, "an exclusive mount cannot write into %s: %v", options.Root, err)
	}
	r.workFor(lease + r.DownAfter)
	second, kill := r.bed.Mount(r.keys[bob], options)
	got, err := readWhole(second, "/file")
	kill()
	if err != nil || string(got) != content {
		r.violate(durability, options.Root, "the next exclusive mount reads %s, want %s: %v", describe(string(got)), describe(content), resultOf(err))
	}
	r.must("rm", "-r", "-f", "--permanent", options.Root)
	r.did("replaced the mount of %s", options.Root)
}

// downloadSlowly reads an object in pieces, while it is replaced. It gets the old bytes to their end.
func downloadSlowly(r *run) {
	const pieces, pieceSize = 12, 500_000
	r.settle()
	name, content := r.newName("/s3/inbox/d"), r.randomBytes(pieces*pieceSize)
	if !r.apply(route{cliProtocol, alice}, putting(name, content)) {
		return
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), r.Timeout)
	defer cancel()
	request, err := r.as(alice).signer().Request(ctx, http.MethodGet, objectURL(name), nil)
	r.check(err)
	response, err := r.http.Do(request)
	if err != nil {
		r.evaluateError(route{s3Protocol, alice}, name, "download "+name, err)
		return
	}
	defer response.Body.Close()
	replaced := r.apply(route{s3Protocol, alice}, putting(name, r.newContent()))
	length := r.DownAfter / 2 // with a short reclaim-grace, a download has no more than that
	if r.Simulated {
		length = 3 * time.Minute
	}
	var got strings.Builder
	for err == nil {
		_, err = io.CopyN(&got, response.Body, pieceSize)
		time.Sleep(length / pieces)
	}
	if err != io.EOF || got.String() != content {
		r.violate(rightBytes, name, "a slow download of %s ends with %v after %s, want %s", name, err, describe(got.String()), describe(content))
	}
	if replaced {
		r.did("replaced %s during a download of %s", name, length)
	}
}

// endGrant has a job read a file until its grant ends. It must hear that it is refused: a file
// that is said to be missing counts as empty to many programs.
func endGrant(r *run) {
	r.settle()
	r.names++
	job := user(fmt.Sprint("job", r.names))
	r.keys[job] = r.bed.Key(string(job), "read:/s3/inbox", "read:/elsewhere")
	name, content := r.newName("/s3/inbox/d"), r.newContent()
	if !r.apply(route{cliProtocol, alice}, putting(name, content)) {
		return
	}
	r.insist("read "+name+" as "+string(job), func() error { return errorOf(s3Protocol.read(r.as(job), name)) })
	r.must("admin", "revoke", string(job), "read:/s3/inbox")
	var err error
	r.expect(access, string(job)+" can no longer read", func() bool {
		_, err = s3Protocol.read(r.as(job), name)
		return isRejection(err)
	})
	if errors.Is(err, fs.ErrNotExist) {
		r.violate(access, name, "after its grant has ended, S3 tells %s that %s is missing", job, name)
	}
	r.must("admin", "key", "rm", string(job))
	r.did("ended the grant of %s", job)
}
