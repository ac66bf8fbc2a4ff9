package scenario

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"
)

// operations are what users do.
var operations = []row{
	{"create", create, always},
	{"read", onFile(readFile), always},
	{"overwrite", onFile(overwrite), 0},
	{"append", onFile(appendTo), 0},
	{"append many times", onFile(appendOften), calmOnly},
	{"edit", onFile(edit), 0},
	{"truncate", onFile(truncate), 0},
	{"copy", onFile(copyTo), 0},
	{"move", onFile(move), always},
	{"link", onFile(link), 0},
	{"delete", onFile(remove), 0},
	{"move to the trash", onFile(moveToTrash), 0},
	{"restore from the trash", restoreFromTrash, 0},
	{"copy from a snapshot", copyFromSnapshot, 0},
	{"keep a file open while others use it", onFile(keepOpen), calmOnly},
	{"write durably, and lose the mount", onFile(writeAndCrash), calmOnly},
	{"contend for a lock", onFile(contendForLock), calmOnly},
	{"put an odd key", putOddKey, 0},
	{"put a folder object", putFolder, calmOnly},
	{"begin or complete a multipart upload", multipart, 0},
	{"put a version under legal hold", putHeldVersion, calmOnly},
}

// changeable returns the files that users may go on changing.
func (r *run) changeable() []string {
	return r.paths(func(name string, f file) bool { return f.stable() && !inSnapshot(name) })
}

// onFile gives an operation an existing file, often that of the last one.
func onFile(operation func(r *run, name string)) func(*run) {
	return func(r *run) {
		names := r.changeable()
		if len(names) == 0 {
			create(r)
			return
		}
		if r.random.IntN(2) == 0 || !slices.Contains(names, r.focus) {
			r.focus = pick(r.random, names)
		}
		operation(r, r.focus)
	}
}

func (r *run) newName(dir string) string {
	r.names++
	return fmt.Sprintf("%s/f%05d%s", dir, r.names, pick(r.random, []string{"", "", ".txt", " a+b", "%20&ü", "[1]#?"}))
}

// newTarget returns a new path, or at times another file to be replaced.
func (r *run) newTarget(source string) string {
	others := filter(r.changeable(), func(name string) bool { return name != source && r.at(name).inode == "" })
	if len(others) > 0 && r.random.IntN(4) == 0 {
		return pick(r.random, others)
	}
	return r.newName(pick(r.random, r.areas))
}

func (r *run) randomBytes(size int) string {
	data := make([]byte, 0, size+8)
	for len(data) < size {
		data = binary.LittleEndian.AppendUint64(data, r.random.Uint64())
	}
	return string(data[:size])
}

// newContent returns bytes for a segment or for chunk files: random, compressible, or seen before.
func (r *run) newContent() string {
	size := 16 + r.random.IntN(pick(r.random, []int{100, 60_000, 200_000, 400_000}))
	switch r.random.IntN(5) {
	case 0:
		return strings.Repeat(fmt.Sprintf("%015x\n", r.random.Uint32()), size/16)
	case 1:
		return strings.Repeat("the same line in many files\n", 5000)
	}
	return r.randomBytes(size)
}

func putting(name, data string) change {
	return change{
		what:    fmt.Sprintf("put %s, %s", name, describe(data)),
		results: map[string]string{name: data},
		do:      func(p protocol, c caller) error { return p.put(c, name, data) },
	}
}

// putChunkFiles stores two chunks that are too large for segments, so that each replica is a file of its own.
func (r *run) putChunkFiles(name string) bool {
	data := r.randomBytes(640_000)
	put := putting(name, data)
	put.do = func(_ protocol, c caller) error {
		return errorOf(c.dfs(data, "put", "-f", "--chunk-size", "320k", "-", name))
	}
	return r.apply(route{cliProtocol, alice}, put)
}

func create(r *run) {
	r.focus = r.newName(pick(r.random, r.areas))
	r.try(putting(r.focus, r.newContent()))
}

func readFile(r *run, name string) {
	for _, w := range sample(r.random, routesTo(r.protocols, name), 2) {
		_ = r.read(w, name) // checkProtocolsAgree is what waits for success
	}
}

func overwrite(r *run, name string) {
	if r.at(name).inode == "" { // the protocols differ in what becomes of other links
		r.try(putting(name, r.newContent()))
	}
}

func (r *run) appending(name, data string) change {
	return change{
		what:    fmt.Sprintf("append %d bytes to %s", len(data), name),
		results: map[string]string{name: r.at(name).content + data},
		edits:   true,
		can:     func(w route) bool { return w.append != nil },
		do:      func(p protocol, c caller) error { return p.append(c, name, data) },
	}
}

func appendTo(r *run, name string) { r.try(r.appending(name, r.newContent())) }

func appendOften(r *run, name string) {
	for left := 5 + r.random.IntN(15); left > 0 && r.at(name).stable(); left-- {
		r.try(r.appending(name, r.randomBytes(1+r.random.IntN(8000))))
	}
}

// overlay returns content with data written at an offset within it.
func overlay(content, data string, offset int) string {
	return content[:offset] + data + content[min(len(content), offset+len(data)):]
}

func edit(r *run, name string) {
	content := r.at(name).content
	data := r.randomBytes(1 + r.random.IntN(2000))
	slots := r.random.Perm(len(content)/len(data) + 1) // so that the writes do not overlap
	var offsets []int
	for _, slot := range sample(r.random, slots, pick(r.random, []int{1, 3, 40})) {
		offsets = append(offsets, slot*len(data))
		content = overlay(content, data, slot*len(data))
	}
	r.try(change{
		what:    fmt.Sprintf("edit %s in %d places", name, len(offsets)),
		results: map[string]string{name: content},
		edits:   true,
		can:     func(w route) bool { return w.edit != nil },
		do:      func(p protocol, c caller) error { return p.edit(c, name, data, offsets) },
	})
}

func truncate(r *run, name string) {
	padded := r.at(name).content + strings.Repeat("\x00", 50_000)
	size := r.random.IntN(len(padded))
	r.try(change{
		what:    fmt.Sprintf("truncate %s to %d", name, size),
		results: map[string]string{name: padded[:size]},
		edits:   true,
		can:     func(w route) bool { return w.truncate != nil },
		do:      func(p protocol, c caller) error { return p.truncate(c, name, size) },
	})
}

func copyTo(r *run, from string) {
	to := r.newTarget(from)
	r.try(change{
		what:    fmt.Sprintf("copy %s to %s", from, to),
		source:  from,
		results: map[string]string{to: r.at(from).content},
		can:     func(w route) bool { return w.copy != nil },
		do:      func(p protocol, c caller) error { return p.copy(c, from, to) },
	})
}

func copyFromSnapshot(r *run) {
	names := r.paths(func(name string, f file) bool { return inSnapshot(name) && f.stable() })
	if len(names) > 0 {
		copyTo(r, pick(r.random, names))
	}
}

func move(r *run, from string) {
	if r.at(from).inode != "" {
		return
	}
	to := r.newTarget(from)
	content := r.at(from).content
	r.try(change{
		what:    fmt.Sprintf("move %s to %s", from, to),
		results: map[string]string{from: absent, to: content},
		can:     func(w route) bool { return w.move != nil },
		do:      func(p protocol, c caller) error { return p.move(c, from, to) },
	})
	if r.at(from).doubt != nil && bucketOf(from) != expiringBucket && bucketOf(to) != expiringBucket {
		r.moves = append(r.moves, failedMove{from, to, content})
	}
}

func link(r *run, from string) {
	to := r.newName(pick(r.random, r.areas))
	for _, name := range []string{from, to} {
		// Versioned buckets have no hard links, and the model has one rule of expiry or denial for a file.
		if slices.Contains([]string{versionedBucket, expiringBucket, "team"}, bucketOf(name)) {
			return
		}
	}
	f := r.at(from)
	linked := r.try(change{
		what:    fmt.Sprintf("link %s to %s", from, to),
		results: map[string]string{from: f.content, to: f.content},
		can:     func(w route) bool { return w.link != nil && w.user != pat },
		do:      func(p protocol, c caller) error { return p.link(c, from, to) },
	})
	if linked {
		f.inode = cmp.Or(f.inode, from)
		r.files[from] = f
		r.files[to] = f
	}
}

func removing(name string) change {
	return change{
		what:    "delete " + name,
		results: map[string]string{name: absent},
		do:      func(p protocol, c caller) error { return p.remove(c, name) },
	}
}

func remove(r *run, name string) { r.try(removing(name)) }

func moveToTrash(r *run, name string) {
	f := r.at(name)
	if isOdd(name) || f.inode != "" || bucketOf(name) == versionedBucket {
		return
	}
	item := trashed{name, f.content, pick(r.random, mountUsers), time.Now().Add(r.TrashExpiry)}
	ch := removing(name)
	ch.what += " to the trash"
	ch.do = func(_ protocol, c caller) error { return errorOf(c.dfs("", "rm", name)) }
	if r.apply(route{cliProtocol, item.by}, ch) {
		r.trash = append(r.trash, item)
	}
}

func restoreFromTrash(r *run) {
	r.trash = filter(r.trash, func(item trashed) bool { return time.Now().Before(item.expires) })
	if len(r.trash) == 0 {
		return
	}
	item := r.trash[0]
	r.trash = r.trash[1:]
	r.apply(route{cliProtocol, item.by}, change{
		what:    "restore " + item.path + " from the trash",
		results: map[string]string{item.path: item.content},
		do: func(_ protocol, c caller) error {
			_, err := c.dfs("", "trash", "restore", item.path)
			if err != nil && time.Now().After(item.expires) {
				return context.DeadlineExceeded
			}
			return err
		},
	})
}
