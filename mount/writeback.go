//go:build linux

package mount

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"path"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/escape"
)

// With Config.Writeback, a new file in a directory that this mount has just made is kept in memory
// while it is small and written in order. After its close it is uploaded with its attributes in one
// step, together with others. Any other use of it uploads it first, and makes it a file like all.
// New attributes of such a directory wait too, and are stored after the files in it.
const (
	queueBatch    = 32          // files that are sent together, unless a round ends first
	maxQueuedSize = 1 << 20     // bytes of a file
	maxQueued     = 128         // files
	maxQueuedOpen = time.Second // after which a file that stays open is uploaded
	// ownFor is how long after its last change a directory that this mount has made is taken to hold
	// nothing from elsewhere.
	ownFor = 5 * time.Second
	// drainAttribute is an extended attribute of the root whose reader waits for all writes.
	drainAttribute = "security.dfs-drain"
)

// drainErrors are those with which drainAttribute tells of a lost file. Others come from the kernel.
var drainErrors = []error{syscall.EIO, syscall.EDQUOT, syscall.ENOSPC, syscall.EINTR}

// enqueue makes and opens a file without the cluster, if that may be done.
func (fs *fileSystem) enqueue(ctx context.Context, in *fuse.CreateIn, text string, out *fuse.CreateOut) (done bool, _ error) {
	at := name{fs.nodes.get(in.NodeId), text}
	// A file that nobody may read is a placeholder, which tar later recognizes by its inode.
	plain := text != "" && in.Flags&(syscall.O_APPEND|syscall.O_DSYNC) == 0 && in.Mode&syscall.S_IRUSR != 0 && in.Mode&^0o777&modeBits == 0
	if !fs.config.Writeback || !plain || !fs.nodes.knownMissing(at) || dfs.CheckName(text) != nil || escape.Name(text) != text || text == dfs.SnapshotDir {
		return false, nil
	}
	p, err := fs.writablePlace(at)
	if err != nil {
		return true, err
	}
	attributes, err := fs.firstAttributes(at, in.Owner, newNode{mode: syscall.S_IFREG | in.Mode, umask: in.Umask})
	if err != nil {
		return true, err
	}
	dir := path.Dir(p.path)
	fits := fs.queue.fileQuotas.spend(dir, 1) || fs.fitsBesideQueue(dir, 0, 1)
	if !fits {
		err := fs.drain(ctx, nil)
		return err != nil, err
	}
	if f := fs.queue.oldest(); f != nil {
		if err := fs.unqueue(ctx, f); err != nil {
			return true, err
		}
	}
	n := fs.nodes.addQueued(at, client.Entry{
		Name: text, Path: p.path, Type: client.TypeFile, MTime: time.Now(), Attributes: attributes,
		Replication: dfs.DefaultReplication, ChunkSize: dfs.DefaultChunkSize,
	})
	h := fs.nodes.fileOf(n).newHandle(in.Pid, in.Flags)
	fs.queue.add(h.file, &queued{at: at, since: time.Now(), handle: h})
	fs.tellEntry(n, fs.config.AttrTimeout, &out.EntryOut)
	out.Fh, out.OpenFlags = fs.handles.add(h), fuse.FOPEN_KEEP_CACHE
	return true, nil
}

// mayQueueIn tells whether files may be queued in a new directory. One that leaves the queue while it
// is open is edited from then on, which not every key may do. Only the top of a new tree costs a request.
func (fs *fileSystem) mayQueueIn(ctx context.Context, dir *node) bool {
	if !fs.config.Writeback || fs.nodes.isOwn(fs.nodes.above(dir)) {
		return true
	}
	return fs.mayWrite(ctx, fs.nodes.info(dir).Path) == nil
}

// ifQueued calls do with the turn of a queued file, and returns what that says; false if the file is
// not queued, or is being uploaded.
func (fs *fileSystem) ifQueued(id uint64, do func(*file, *queued) bool) bool {
	if !fs.config.Writeback {
		return false
	}
	f := fs.nodes.queuedFile(id)
	if f == nil || !f.tryTake() {
		return false
	}
	defer f.give()
	item := fs.queue.get(f)
	return item != nil && do(f, item)
}

func (fs *fileSystem) writeQueued(in *fuse.WriteIn, data []byte) bool {
	return fs.ifQueued(in.NodeId, func(f *file, item *queued) bool {
		if in.Offset != uint64(len(item.data)) || len(item.data)+len(data) > maxQueuedSize {
			return false
		}
		fs.quotas.spend("", int64(len(data))) // files that are not queued have that much less room
		item.data = append(item.data, data...)
		fs.nodes.editQueued(f.node, int64(len(item.data)), map[string]string{dfs.AttrMTime: dfs.FormatTime(time.Now())})
		return true
	})
}

func (fs *fileSystem) setAttrQueued(in *fuse.SetAttrIn) bool {
	if !fs.config.Writeback {
		return false
	}
	set := changesOf(in, fs.nodes.info(fs.nodes.get(in.NodeId)).Entry)
	mode, _ := in.GetMode()
	if _, err := client.NewAttributes(set); err != nil || in.Valid&fuse.FATTR_SIZE != 0 || mode&(syscall.S_ISUID|syscall.S_ISGID) != 0 {
		return false
	}
	fs.enqueueDirectory(fs.nodes.fileOf(fs.nodes.get(in.NodeId)))
	return fs.ifQueued(in.NodeId, func(f *file, item *queued) bool {
		info := fs.nodes.info(f.node)
		if item.attributes != nil {
			keepATime(set, info)
			maps.Copy(item.attributes, set)
		}
		fs.nodes.editQueued(f.node, info.Size, set)
		return true
	})
}

// enqueueDirectory has new attributes of a node wait, if it is a directory that this mount has just made.
func (fs *fileSystem) enqueueDirectory(f *file) {
	if !f.tryTake() {
		return
	}
	defer f.give()
	if fs.queue.oldest() == nil && fs.nodes.queueDirectory(f.node) {
		fs.queue.add(f, &queued{since: time.Now(), attributes: make(map[string]string)})
		fs.queue.complete(f) // a full batch waits for the next file, since more attributes follow
	}
}

// releaseQueued puts a file that is closed into the next batch. The caller has the turn.
func (fs *fileSystem) releaseQueued(f *file) {
	if item := fs.queue.get(f); item != nil {
		if item.handle = nil; fs.queue.complete(f) {
			fs.sendBatch()
		}
	}
}

// sendBatch begins to store all that is complete.
func (fs *fileSystem) sendBatch() {
	for _, f := range fs.queue.takeBatch() {
		fs.running.Go(func() { _ = fs.unqueue(fs.ctx, f) }) // it fails only when the mount has ended
	}
}

// unqueue uploads a file, if it is queued. A failure of that is recorded for the directories above it.
func (fs *fileSystem) unqueue(ctx context.Context, f *file) error {
	err := fs.inTurn(ctx, f, func() error {
		item := fs.queue.get(f)
		if item == nil {
			return nil
		}
		store := fs.storeFile
		if item.attributes != nil {
			store = fs.storeDirectory
		}
		if err := store(f, item); err != nil {
			fs.losses.record(aboutContent(err), true, fs.nodes.lineage(cmp.Or(item.at.dir, f.node))...)
		}
		fs.queue.remove(f)
		fs.nodes.forget(f.node.id, 1)
		return nil
	})
	if err != nil {
		return ctx.Err()
	}
	return nil
}

func (fs *fileSystem) storeDirectory(f *file, item *queued) error {
	defer fs.nodes.unqueueDirectory(f.node)
	err := fs.drain(fs.ctx, f.node) // or they would change its time again
	if err == nil {
		err = fs.setAttributes(fs.persistent(), f, item.attributes)
	}
	if err != nil {
		fs.log.Error("attributes that were set with --writeback are lost", "path", fs.nodes.info(f.node).Path, "error", err)
	}
	return err
}

func (fs *fileSystem) storeFile(f *file, item *queued) error {
	defer fs.nodes.forget(item.at.dir.id, 1)
	err := fs.upload(f, item)
	if err != nil {
		fs.log.Error("a file that was written with --writeback is lost", "path", fs.nodes.info(f.node).Path, "error", err)
		fs.nodes.dropQueued(f.node)
	}
	if h := item.handle; h != nil {
		if h.wrote = true; err != nil {
			f.failure = aboutContent(err)
		} else if unusable := fs.enterPinned(f); unusable != nil {
			_ = fs.fail(f, unusable) // the file is stored; the next use of the handle is told
		}
	}
	return err
}

func (fs *fileSystem) enterPinned(f *file) error {
	if err := fs.enter(fs.ctx, f, nil); err != nil {
		return err
	}
	return fs.pin(fs.persistent(), f)
}

// locate brings the path of a directory up to date, once for all its files in a batch. After a
// rename above it, another directory may have the old one.
func (fs *fileSystem) locate(dir *node) error {
	_, err, _ := fs.queue.locating.Do(strconv.FormatUint(dir.id, 10), func() (any, error) { return nil, fs.restat(fs.persistent(), dir) })
	return err
}

func (fs *fileSystem) upload(f *file, item *queued) error {
	at, attributes := item.at, fs.nodes.info(f.node).Attributes
	var result client.UploadResult
	send := func() (err error) {
		if err := fs.locate(at.dir); err != nil {
			return err
		}
		options := client.UploadOptions{Size: int64(len(item.data)), Anchor: 1, Attributes: attributes}
		result, err = fs.c.Upload(fs.persistent(), path.Join(fs.nodes.info(at.dir).Path, at.name), bytes.NewReader(item.data), options)
		return err
	}
	err := send()
	if missing(err) { // the directory was moved meanwhile
		err = send()
	}
	if errors.Is(err, client.ErrExists) || errors.Is(err, client.ErrIsDirectory) {
		const suffix = len(".conflict-12345678")
		at.name = strings.ToValidUTF8(at.name[:min(len(at.name), dfs.MaxNameLength-suffix)], "") + ".conflict-" + rand.Text()[:8]
		fs.log.Warn("somebody else has taken the name of a file that was written with --writeback", "path", fs.nodes.info(f.node).Path, "kept_as", at.name)
		err = send()
	}
	if err == nil {
		fs.nodes.uploaded(f.node, at, result)
	}
	return err
}

// drain uploads the queued files in a directory; for nil, all.
func (fs *fileSystem) drain(ctx context.Context, dir *node) error {
	for f, item := range fs.queue.all() {
		if dir == nil || item.at.dir == dir {
			if fs.queue.inBatch(f) { // one by one they would each take a commit
				fs.sendBatch()
			}
			if err := fs.unqueue(ctx, f); err != nil {
				return err
			}
		}
	}
	return nil
}

// unqueueOld sends a batch that has not filled, and uploads the files that stay open.
func (fs *fileSystem) unqueueOld() {
	fs.sendBatch()
	for f, item := range fs.queue.all() {
		if time.Since(item.since) >= maxQueuedOpen && fs.unqueue(fs.ctx, f) != nil {
			return
		}
	}
}

// provisionalInode marks the st_ino of a queued file. Its node keeps that.
const provisionalInode = 1 << 62

// setOwn notes that this mount has just made a directory, or has met somebody else's name in it.
func (t *nodeTable) setOwn(dir *node, own bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	dir.own, dir.changed = own, time.Now()
	dir.made = dir.changed
}

func (t *nodeTable) isOwn(dir *node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return dir.stillOwn()
}

// justMade tells whether a directory is so new that all names which others have added may still be unseen.
func (t *nodeTable) justMade(dir *node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Since(dir.made) < min(t.timeout, ownFor)
}

// lineage returns the inodes of a directory and of those above it, without the root.
func (t *nodeTable) lineage(dir *node) (inodes []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for ; len(dir.names) > 0 && len(inodes) < dfs.MaxPathDepth; dir = dir.names[0].dir {
		inodes = append(inodes, dir.info.Inode)
	}
	return inodes
}

func (n *node) stillOwn() bool { return n.own && time.Since(n.changed) < ownFor }

// knownMissing tells whether nothing has a name, unless somebody else has made it.
func (t *nodeTable) knownMissing(at name) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return at.dir.stillOwn() && at.dir.children[at.name].node == nil && len(at.name) <= dfs.MaxNameLength && at.name != dfs.SnapshotDir
}

// addQueued makes the node of a queued file. It counts one lookup for the kernel, and for the
// queue one of the file and one of its directory.
func (t *nodeTable) addQueued(at name, entry client.Entry) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastID++
	n := &node{id: t.lastID, lookups: 2, info: plainInode(entry), queued: true, ino: provisionalInode | t.lastID}
	t.byID[n.id], n.pages.cached, at.dir.changed = n, true, time.Now()
	at.dir.lookups++
	n.attach(at, stamp{})
	return n
}

// queueDirectory tells whether a node is a new directory of this mount that was not queued. It is
// then, and counts a lookup for the queue.
func (t *nodeTable) queueDirectory(n *node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.queued || !n.stillOwn() {
		return false
	}
	n.queued = true
	n.lookups++
	return true
}

func (t *nodeTable) unqueueDirectory(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.queued = false
	n.expire()
}

// queuedFile returns nil unless a node is queued.
func (t *nodeTable) queuedFile(id uint64) *file {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.byID[id]; n != nil && n.queued {
		return n.file
	}
	return nil
}

func (t *nodeTable) editQueued(n *node, size int64, set map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.info.Size, n.info.CTime = size, time.Now()
	n.setAttributes(set, nil)
}

// uploaded gives the node of a queued file its inode, which for a new file is its version.
func (t *nodeTable) uploaded(n *node, at name, result client.UploadResult) {
	t.mu.Lock()
	defer t.mu.Unlock()
	version := result.Version
	n.info.Replication = result.Replication
	n.info.Inode, n.info.Version, n.info.Path = version, version, path.Join(at.dir.info.Path, at.name)
	n.queued, n.changedAt, t.byInode[version] = false, t.stream.changedAt(version), n
	if at.dir.children[at.name].node != n {
		at.dir.own = false
	}
	n.attach(at, stamp{})
}

func (t *nodeTable) dropQueued(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.queued = false
	t.abandon(n)
}
