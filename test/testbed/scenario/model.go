package scenario

import (
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// absent stands for the content of a file that does not exist.
const absent = "\x00absent"

// file is what users expect at one path.
type file struct {
	content string
	// doubt is set once a change has failed, and accepts what that change may leave. It may take
	// effect at any later time, so the file is never changed again.
	doubt   func(content string) bool
	inode   string    // the same for hard links; "" for a file that never had one
	written time.Time // when the last acknowledged change began
	retired bool      // it was deleted while in doubt, and only listings may still meet it
	expires time.Time // from when a lifecycle rule may delete it; zero for never
	saves   []string  // the contents that must be among its versions
}

func (f file) accepts(content string) bool {
	due := !f.expires.IsZero() && time.Now().After(f.expires)
	return content == f.content || content == absent && due || f.doubt != nil && f.doubt(content)
}

// stable reports whether the file exists, and changes only when a user changes it.
func (f file) stable() bool { return f.content != absent && f.doubt == nil && f.expires.IsZero() }

// object is content that is kept under an ID: a held version, or a multipart upload.
type object struct {
	path, id, content string
	etags             []string // of the parts
}

type trashed struct {
	path, content string
	by            user
	expires       time.Time
}

// failedMove must have left the content at one of its ends.
type failedMove struct{ from, to, content string }

// model is what users expect of the whole cluster.
type model struct {
	files         map[string]file // also those in snapshots, and those that were deleted
	snapshots     []string        // like /s3/.snapshot/NAME, the oldest first
	trash         []trashed
	moves         []failedMove
	held, uploads []object
	expiring      bool          // the lifecycle rule is enabled
	day           time.Duration // of that rule
}

func newModel(day time.Duration) *model { return &model{files: make(map[string]file), day: day} }

func (m *model) clone() *model {
	return &model{maps.Clone(m.files), slices.Clone(m.snapshots), slices.Clone(m.trash), slices.Clone(m.moves), slices.Clone(m.held), slices.Clone(m.uploads), m.expiring, m.day}
}

func (m *model) at(name string) file {
	if f, known := m.files[name]; known {
		return f
	}
	return file{content: absent}
}

// paths returns those that are wanted, sorted.
func (m *model) paths(wanted func(string, file) bool) []string {
	return filter(slices.Sorted(maps.Keys(m.files)), func(name string) bool { return wanted(name, m.files[name]) })
}

// below returns the paths in and below dir that have a file, or may have one.
func (m *model) below(dir string) []string {
	return m.paths(func(name string, f file) bool {
		return strings.HasPrefix(name, dir+"/") && !f.retired && (f.content != absent || f.doubt != nil)
	})
}

// links returns all names of a file.
func (m *model) links(name string) []string {
	inode := m.at(name).inode
	if inode == "" {
		return []string{name}
	}
	return m.paths(func(_ string, f file) bool { return f.inode == inode && f.content != absent })
}

// set records an acknowledged change that began at a certain time.
func (m *model) set(name, content string, began time.Time) {
	f := m.at(name)
	f.content = content
	f.written = began
	if bucketOf(name) == versionedBucket && content != absent {
		f.saves = append(slices.Clip(f.saves), content)
	}
	if bucketOf(name) == expiringBucket && m.expiring {
		f.expires = began.Add(m.day)
	}
	m.files[name] = f
}

// suspect records that a file may also have, now or later, any content that possible accepts.
func (m *model) suspect(name string, possible func(string) bool) {
	for _, link := range append(m.links(name), name) {
		f := m.at(link)
		earlier := f.doubt
		f.doubt = func(content string) bool { return possible(content) || earlier != nil && earlier(content) }
		m.files[link] = f
	}
}

// giveUp stops all expectations of a file, so that one fault is reported once.
func (m *model) giveUp(name string) { m.suspect(name, func(string) bool { return true }) }

// retire forgets a file that the operator has deleted for good.
func (m *model) retire(name string) {
	inDoubt := m.at(name).doubt != nil
	delete(m.files, name)
	if inDoubt {
		m.files[name] = file{content: absent, retired: true, doubt: func(string) bool { return true }}
	}
	m.trash = filter(m.trash, func(item trashed) bool { return item.path != name })
	m.moves = filter(m.moves, func(move failedMove) bool { return move.from != name && move.to != name })
}

// drop forgets all in and below dir.
func (m *model) drop(dir string) {
	maps.DeleteFunc(m.files, func(name string, _ file) bool { return strings.HasPrefix(name, dir+"/") })
}

// partlyWritten reports whether got lies between two contents of a file that is written in place.
func partlyWritten(got, before, after string) bool {
	if got == absent || len(got) < min(len(before), len(after)) {
		return false
	}
	for i := range len(got) {
		isOld := i < len(before) && got[i] == before[i]
		isNew := i < len(after) && got[i] == after[i]
		if !isOld && !isNew {
			return false
		}
	}
	return true
}

func describe(content string) string {
	if content == absent {
		return "no file"
	}
	return fmt.Sprintf("%d bytes (CRC %08x)", len(content), crc32.ChecksumIEEE([]byte(content)))
}

var snapshotPart = regexp.MustCompile(`/\.snapshot/[^/]+`)

func inSnapshot(name string) bool { return snapshotPart.MatchString(name) }

// isOdd reports whether name stands for an S3 key that only S3 can use.
func isOdd(name string) bool { return strings.Contains(name, "/odd/") }

// bucketOf returns "" for a path that S3 does not serve.
func bucketOf(name string) string {
	rest, inBucket := strings.CutPrefix(name, "/s3/")
	if !inBucket || inSnapshot(name) {
		return ""
	}
	bucket, _, _ := strings.Cut(rest, "/")
	return bucket
}
