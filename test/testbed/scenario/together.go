package scenario

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The steps in this file have several users at the same files at the same time.

// lostRaceText matches the rejection of an upload whose file another writer has replaced meanwhile.
var lostRaceText = regexp.MustCompile(`\(conflict\)|status 409`)

// checkConcurrentCallers has three protocols replace one file at once, while a fourth caller reads
// it. Each read, and the result, must be one whole content.
func checkConcurrentCallers(r *run) {
	name := r.newName("/s3/inbox/d")
	first := r.newContent()
	if !r.apply(route{cliProtocol, alice}, putting(name, first)) {
		return
	}
	writers := []route{{cliProtocol, alice}, {s3Protocol, bob}, {davProtocol, alice}}
	contents := make([]string, len(writers))
	errs := make([]error, len(writers))
	var callers sync.WaitGroup
	for i, w := range writers {
		contents[i] = r.randomBytes(300_000 + i)
		c := r.as(w.user)
		callers.Go(func() { errs[i] = w.put(c, name, contents[i]) })
	}
	for range 5 {
		got, err := r.download(name)
		if errors.Is(err, fs.ErrNotExist) || err == nil && got != first && !slices.Contains(contents, got) {
			r.violate(rightBytes, name, "while it is replaced, %s has %s: %v", name, describe(got), resultOf(err))
		}
	}
	callers.Wait()

	var possible []string
	for i, w := range writers {
		r.record("%s, beside others: put %s, %s: %v", w, name, describe(contents[i]), resultOf(errs[i]))
		if errs[i] != nil && lostRaceText.MatchString(errs[i].Error()) {
			continue // which is definite
		}
		possible = append(possible, contents[i])
		if errs[i] != nil {
			r.evaluateError(w, name, "replace "+name+" beside others", errs[i])
		}
	}
	if winner := slices.Index(errs, nil); winner >= 0 {
		r.files[name] = file{content: contents[winner]}
	}
	r.suspect(name, func(got string) bool { return slices.Contains(possible, got) })
	r.verify(r.cluster, rightBytes, "after concurrent writes", []string{name})
}

// readBesideSlowMount copies photos into a --writeback mount over 10 Mbit/s. Another user lists and
// reads them while they are queued, which must cost none of them.
func readBesideSlowMount(r *run) {
	const photos, readAfter = 32, 24
	r.settle()
	r.killMounts() // their delegations would be in the way
	m, kill := r.bed.Mount(r.keys[alice], MountOptions{Mode: "--writeback", Uplink: 10_000_000})
	defer kill()
	r.names++
	dir := fmt.Sprint("/users/photos", r.names)
	if err := m.Mkdir(dir); err != nil {
		r.abort(access, "a slow mount cannot make %s: %v", dir, err)
	}
	revocations := r.revocations()
	for i := range photos {
		name, data := fmt.Sprintf("%s/p%02d", dir, i), r.randomBytes(100_000)
		err := writeWhole(m, name, data)
		r.record("alice by a slow mount: put %s, %s: %v", name, describe(data), resultOf(err))
		if err != nil {
			r.abort(access, "a slow mount cannot write %s: %v", name, err)
		}
		r.files[name] = file{content: data}
		if i+1 == readAfter {
			readQueued(r, dir, revocations)
		}
	}
	if err := m.SyncDir("/"); err != nil {
		r.violate(durability, dir, "a slow mount has lost changes beside a reader: %v", err)
	}
	kill()
	r.verify(r.cluster, durability, "after a slow mount was read beside", r.below(dir))
	r.must("rm", "-r", "-f", "--permanent", dir)
	r.drop(dir)
	r.did("read %s while it was written", dir)
}

// readQueued begins with the newest file. Only after a revocation may a reader miss a closed file.
func readQueued(r *run, dir string, earlierRevocations int) {
	listed, err := davProtocol.list(r.as(bob), dir)
	r.record("bob by WebDAV: list %s: %d names, %v", dir, len(listed), resultOf(err))
	for _, name := range slices.Backward(r.below(dir)) {
		got, err := r.download(name)
		isMissing := errors.Is(err, fs.ErrNotExist) || err == nil && got == ""
		if isMissing && r.revocations() > earlierRevocations {
			r.record("%s is not stored yet, and the delegation was revoked", name)
		} else if want := r.at(name).content; isMissing || err == nil && got != want {
			r.violate(rightBytes, name, "beside a slow mount, the closed file %s has %s, want %s: %v", name, describe(got), describe(want), resultOf(err))
		}
	}
}

// revocations counts the delegations that leaders have revoked so far.
func (c *cluster) revocations() (count int) {
	for _, id := range c.bed.Servers() {
		count += strings.Count(c.bed.Log(id), "its delegation, which is revoked")
	}
	return count
}
