package sftp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"path"
	"time"

	"github.com/pkg/sftp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxHead     = dfs.BlockSize // bytes of a new file that are buffered without a gateway.Allowance
	tidyTimeout = 5 * time.Second
)

// file is an open file. It is in one of two modes.
//
// An upload streams a new file for as long as the client writes it in order. That needs only the grant "add". A
// draft (client.Draft) is a write buffer over a stored file, and serves reads, writes at any offset and truncation.
// An existing file always has a draft. When a new file needs one, what has been uploaded so far is stored first.
// That provisional file is removed again if the client gives up.
//
// sshfs reports no error of a close, so a conflict there would go unnoticed. The draft therefore merges with other
// writers: the last writer of a byte wins, and appends go to the end that the file has at the commit.
type file struct {
	s                   *session
	ctx                 context.Context
	name, path          string // for the client, and in the cluster
	writable, exclusive bool   // as it was first opened
	appends             bool   // it was new, and opened to append by a key that may edit it
	handles, writers    int    // how many handles share the file, and how many of them may change it
	gone                bool   // the session has removed or replaced it

	entry      client.Entry      // as it was opened or first stored, with the size and time that it has now
	attributes map[string]string // that go with the next commit
	committed  uint64            // the version whose time the cluster has chosen, and entry lacks; 0 for none
	failure    error             // the error that has lost changes; nothing is published after it

	upload      *upload       // nil once the file exists
	draft       *client.Draft // nil until it is needed
	provisional bool          // the file was stored only so that a draft could be opened on it
	emptied     bool          // the draft keeps nothing of the last commit

	layout admission.Account // for the list of chunks that the draft holds

	uncommitted int64 // bytes that were written since the last commit
	credit      int64 // bytes that are known to fit; see admit
	mayPut      bool  // the last check for space has found the right to put a file at the path
}

// upload is a new file.
type upload struct {
	head      []byte            // the first bytes, buffered until there is a writer
	writer    *client.Writer    // nil while it is small
	allowance gateway.Allowance // zero while it needs none
	undo      []func()          // gives its allowance back
}

func (u *upload) end() {
	if u.writer != nil {
		u.writer.Abort()
	}
	for _, undo := range u.undo {
		undo()
	}
}

// open opens the existing file, or begins a new one if the flags allow that. It tells whether the file existed. The
// parameter free says that the directory has just been seen without this name.
func (f *file) open(flags sftp.FileOpenFlags, free bool) (existed bool, _ error) {
	if free && flags.Creat && flags.Trunc && !flags.Append && !f.exclusive {
		// A plain upload needs only the right to put, which the check for space in beginUpload tests.
		if f.beginUpload() == nil && f.mayPut {
			return false, nil
		}
		f.upload, f.credit = nil, 0 // that has failed: undo it, and take the general way
		clear(f.attributes)
	}
	opened, chunks, err := f.openStart()
	unreadable := errors.Is(err, client.ErrForbidden)
	if unreadable && !flags.Trunc { // the client may mean to keep what is there
		f.exclusive = true
	}
	if flags.Creat && (unreadable || errors.Is(err, client.ErrNotFound)) {
		return false, f.create(flags)
	} else if errors.Is(err, client.ErrNotFound) {
		return false, f.s.user.ExplainMissing(f.ctx, f.path, err)
	} else if err != nil {
		return false, err
	}
	return true, f.edit(opened, chunks)
}

// openStart opens the file, but fetches only the start of a long list of chunks. It also returns the total number
// of chunks.
func (f *file) openStart() (opened *client.File, chunks int, err error) {
	partial := false // set if the client library asks which range is wanted
	opened, err = f.s.user.OpenWith(f.ctx, f.path, client.OpenOptions{Range: func(client.Entry) client.Range {
		partial = true
		return client.Range{}
	}})
	if err != nil {
		return nil, 0, err
	}
	entry := opened.Entry()
	if partial {
		if entry, err = f.s.user.Stat(f.ctx, entry.Path); err != nil {
			_ = opened.Close() // only read from
			return nil, 0, err
		}
	}
	return opened, entry.Chunks, nil
}

// create begins a new file. Normally nothing is stored yet. An exclusive create is stored at once, if the key may
// edit the file, because the file may be a lock that only one client must get.
func (f *file) create(flags sftp.FileOpenFlags) error {
	preflight := f.s.user.Preflight(f.ctx) // sshfs tells nobody of a rejection at the close
	mayEdit := preflight.Edit(f.path) == nil
	var err error
	if !mayEdit {
		err = preflight.Put(f.path, client.Amount{}, false)
	} else { // others may not see the directory
		_, err = f.s.user.Stat(f.ctx, path.Dir(f.path))
	}
	if err != nil {
		return err
	}
	f.appends = flags.Append && mayEdit && !f.exclusive
	if err := f.beginUpload(); err != nil {
		return err
	}
	if f.exclusive && mayEdit {
		return f.needDraft()
	}
	return nil
}

func (f *file) beginUpload() error {
	f.entry, f.upload, f.attributes = client.Entry{Type: client.TypeFile, MTime: time.Now()}, new(upload), firstAttributes(f.s.request)
	return f.admit(0, 0) // checks that one more file fits
}

// edit opens a draft over the stored file, and reserves the memory for its whole list of chunks. It takes ownership
// of opened.
func (f *file) edit(opened *client.File, chunks int) (err error) {
	begin, scratch := f.s.user.Edit, f.s.reading
	if f.writable {
		begin, scratch = f.s.user.EditShared, f.s.writing
	}
	f.entry = opened.Entry()
	f.path = f.entry.Path
	if err = f.layout.TryTake(int64(chunks) * gateway.ChunkRecord); err == nil {
		f.draft, err = begin(f.ctx, f.entry, opened, scratch)
	}
	if f.draft == nil {
		_ = opened.Close() // only read from
	}
	return err
}

// needDraft makes sure that the file has a draft. If the file is still an upload, it is published first.
func (f *file) needDraft() error {
	if f.failure != nil || f.draft != nil {
		return f.failure
	}
	if f.upload != nil {
		if err := f.publish(); err != nil {
			return err
		}
		f.provisional = !f.appends // others may have appended to it
	}
	opened, chunks, err := f.openStart()
	if err != nil {
		return f.fail(err)
	}
	if opened.Entry().Version != f.entry.Version && !f.appends {
		_ = opened.Close() // only read from
		return f.fail(dfs.Errorf(dfs.Conflict, "somebody else has changed %s since it was opened; open it again", f.name))
	}
	return f.fail(f.edit(opened, chunks))
}

// fail keeps the first error that is not nil, and returns it.
func (f *file) fail(err error) error {
	f.failure = cmp.Or(f.failure, err)
	return f.failure
}

func (f *file) changed() bool {
	return f.failure == nil && (f.upload != nil || f.draft != nil && f.draft.Changed())
}

// stat returns the file as the client has made it.
func (f *file) stat() client.Entry {
	e := f.entry
	e.Name, e.Path = path.Base(f.path), f.path
	all := maps.Collect(e.Attributes.All())
	maps.Copy(all, f.attributes)
	if attributes, err := client.NewAttributes(all); err == nil { // else the commit will tell
		e.Attributes = attributes
	}
	return e
}

// describe is stat for a client that asks for this very file. An editor compares the time that it sees now with the
// time after the close, and takes a difference for somebody else's change. So a time that was shown is stored as an
// attribute with the commit, unless the file changes again. Other files just get the time of their commit, which
// takes no extra memory at the NameNodes.
func (f *file) describe(ctx context.Context) (client.Entry, error) {
	if f.changed() {
		f.attributes[dfs.AttrMTime] = dfs.FormatTime(f.entry.MTime)
	} else if f.committed != 0 {
		stored, err := f.s.user.Stat(ctx, f.path)
		if err != nil && gateway.Status(err) >= http.StatusInternalServerError {
			return client.Entry{}, err
		}
		if stored.Version == f.committed { // else it is gone or replaced, or the key may only add
			f.entry.MTime = stored.MTime
		}
		f.committed = 0
	}
	return f.stat(), nil
}

func (f *file) moved(to string) {
	if f.path = to; f.draft != nil {
		_ = f.fail(f.draft.Moved(to)) // the next request for it is told
	}
}

// live tells whether the file is what the session sees at its path.
func (f *file) live() bool { return f.writers > 0 && !f.gone && f.failure == nil }

// write writes p at the offset, or at the end of the file if appends is set.
func (f *file) write(p []byte, offset int64, appends bool) error {
	if appends {
		offset = f.entry.Size
	}
	length := int64(len(p))
	// An upload that streams could not go behind what somebody else has appended meanwhile.
	uploads := f.upload != nil && offset == f.entry.Size && !(f.appends && offset+length > maxHead)
	if !uploads {
		if err := f.needDraft(); err != nil {
			return err
		}
	}
	size := max(f.entry.Size, offset+length)
	if appends {
		size = f.entry.Size + length
	}
	err := f.admit(length, size) // checks the space and the quotas
	switch {
	case err != nil: // it does not fit
	case uploads:
		err = f.send(p)
	case appends:
		_, err = f.draft.Append(p)
	default:
		_, err = f.draft.WriteAt(p, offset)
	}
	if err == nil {
		f.resized(size)
	}
	return f.fail(err)
}

// resized records a change of the content: the new size, and the present time in place of one that was set.
func (f *file) resized(size int64) {
	f.entry.Size, f.entry.MTime = size, time.Now()
	delete(f.attributes, dfs.AttrMTime)
}

// uploadOptions returns the options for a new file of size bytes, -1 for unknown. Anchor 1 requires its directory to
// exist.
func (f *file) uploadOptions(size int64) client.UploadOptions {
	describe := func() (client.Attributes, error) { return client.NewAttributes(f.attributes) }
	return client.UploadOptions{Size: size, Overwrite: !f.exclusive && !f.appends, Anchor: 1, Describe: describe}
}

// send adds bytes to the upload. It buffers them in the head while the file is small, and starts to stream once the
// head exceeds both maxHead and a quarter of the allowance.
func (f *file) send(p []byte) error {
	u := f.upload
	if u.writer == nil {
		if u.head = append(u.head, p...); len(u.head) <= maxHead {
			return nil
		}
		var err error
		if u.allowance.Chunks == 0 { // no memory is reserved yet
			u.allowance, err = f.s.gateway.AllowanceFor(f.ctx, f.s.user, f.s.remote, -1, gateway.UnknownSizeChunk, func(undo func()) { u.undo = append(u.undo, undo) })
			if err != nil {
				return err
			}
		}
		// A file that ends in the head has a known size, and takes one commit. The upload copies it.
		if int64(len(u.head)) <= u.allowance.Bytes()/4 {
			return nil
		}
		options := f.uploadOptions(-1)
		u.allowance.Shape(&options)
		if u.writer, err = f.s.user.Create(f.ctx, f.path, options); err != nil {
			return err
		}
		p, u.head = u.head, nil
	}
	_, err := u.writer.Write(p)
	return err
}

func (f *file) truncate(size int64) error {
	if !f.writable {
		return dfs.Errorf(dfs.Forbidden, "%s was opened for reading; open it again", f.name)
	}
	f.emptied = f.emptied || size == 0
	if size == f.entry.Size { // scp ends each upload so
		return f.failure
	}
	if err := f.needDraft(); err != nil {
		return err
	}
	if size > f.entry.Size {
		if err := f.admit(0, size); err != nil {
			return err
		}
	}
	if err := f.draft.Truncate(size); err != nil {
		return f.fail(err)
	}
	f.resized(size)
	return nil
}

// setAttributes stores attributes. If the file has uncommitted changes, the attributes wait and go with the commit,
// because the commit would remove a time that was set before it.
func (f *file) setAttributes(set map[string]string) error {
	if f.failure != nil {
		return f.failure
	}
	if !f.changed() {
		if err := f.s.store(f.ctx, f.stat(), set); err != nil {
			return err
		}
	}
	maps.Copy(f.attributes, set)
	if at, err := time.Parse(time.RFC3339, set[dfs.AttrMTime]); err == nil {
		f.entry.MTime = at
	}
	return nil
}

// publish makes the changes durable and visible.
func (f *file) publish() error {
	if f.changed() && f.fail(f.commit()) == nil {
		f.entry = f.stat()
		f.emptied, f.uncommitted, f.credit = false, 0, 0
		clear(f.attributes)
	}
	f.provisional = f.provisional && f.failure != nil
	return f.failure
}

// commit merges the draft, or ends the upload. A draft that was rewritten from scratch may become an upload first.
func (f *file) commit() (err error) {
	if f.draft != nil && f.emptied && !f.exclusive && !f.gone {
		if err := f.uploadIfReplaced(); err != nil {
			return err
		}
	}
	u := f.upload
	if u == nil {
		attributes, err := client.NewAttributes(f.attributes)
		if err != nil {
			return err
		}
		err = f.draft.Merge(attributes)
		f.committed, f.entry.Size = f.draft.Version(), f.draft.Size()
		return err
	}
	defer u.end()
	var result client.UploadResult
	if f.upload = nil; u.writer == nil {
		result, err = f.s.user.Upload(f.ctx, f.path, bytes.NewReader(u.head), f.uploadOptions(f.entry.Size))
		if f.appends && errors.Is(err, client.ErrExists) {
			result, err = f.s.user.Append(f.ctx, f.path, bytes.NewReader(u.head), client.UploadOptions{Size: f.entry.Size})
		}
	} else {
		err = u.writer.Close()
		result = u.writer.Result()
	}
	f.entry.Version, f.committed = result.Version, result.Version
	return err
}

// uploadIfReplaced handles a file that somebody else has removed or replaced while this session rewrote it from
// scratch. The draft then has the whole content, which is turned into a new upload to the path.
func (f *file) uploadIfReplaced() error {
	now, err := f.s.user.Lstat(f.ctx, f.path)
	if err == nil && now.Inode == f.entry.Inode || err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}
	all := f.stat().Attributes
	for _, name := range []string{dfs.AttrMode, dfs.AttrUID, dfs.AttrGID} {
		if value, has := all.Get(name); has {
			f.attributes[name] = value
		}
	}
	draft := f.draft
	defer draft.Close()
	f.draft, f.upload, f.appends, f.entry.Inode = nil, new(upload), false, 0
	content, block := io.NewSectionReader(draft, 0, draft.Size()), make([]byte, maxPacket)
	for {
		n, err := content.Read(block)
		if err != nil && err != io.EOF {
			return err
		}
		if err := f.send(block[:n]); err != nil || n == 0 {
			return err
		}
	}
}

// release is called when a handle is closed. With the last handle, it discards all that was not published.
func (f *file) release() {
	if f.handles--; f.handles > 0 {
		return
	}
	if f.upload != nil {
		f.upload.end()
	}
	if f.draft != nil {
		f.draft.Close()
	}
	if f.layout.Close(); f.provisional {
		f.withdraw()
	}
}

// withdraw removes the provisional file, unless somebody has changed it since.
func (f *file) withdraw() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(f.ctx), tidyTimeout)
	defer cancel()
	if err := f.s.user.Delete(ctx, f.path, client.DeleteOptions{Permanent: true, If: client.Condition{Version: f.entry.Version}}); err != nil {
		f.s.gateway.Logger.Warn("an abandoned upload may have left a partial file", "face", protocolName, "path", f.path, "error", err)
	}
}
