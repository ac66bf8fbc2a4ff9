package sftp

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	restAfter = 5 * time.Second // without a read, a file loses what was read ahead
	blockSize = 4096            // that statvfs counts in
)

// session is one channel that speaks SFTP. The turnstile (turnstile.go) has its methods called one at a time.
//
// The cluster sees what the session writes only when the file is published, at a close or an fsync. So a request
// that names a path must also consider the session's open files, through written and writesBelow.
type session struct {
	*connection
	ctx   context.Context
	files map[string]*file // by handle

	// These two describe the request that is being served, because the library does not pass all of it on.
	request packet
	file    *file // whose handle it names, or that it has opened
}

func (c *connection) serveSession(ctx context.Context, channel ssh.Channel) {
	var exit struct{ Status uint32 }
	if err := c.speak(ctx, channel); !errors.Is(err, io.EOF) {
		exit.Status = 1
		c.gateway.Logger.Debug("a session was cut off", "face", protocolName, "address", c.remote, "error", err)
	}
	// They fail only when the client has gone. Without a status, scp says that it has failed.
	_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(exit))
	_ = channel.Close()
}

// speak serves requests until there are no more, which is io.EOF when nothing was left open.
func (c *connection) speak(ctx context.Context, channel io.ReadWriter) error {
	var resting sync.WaitGroup
	defer resting.Wait()
	ctx, end := context.WithCancel(ctx)
	defer end()
	s := &session{connection: c, ctx: dfs.OnBehalf(ctx, c.behalf), files: make(map[string]*file)}
	t := &turnstile{channel: channel, enter: s.enter, leave: s.leave, lock: make(chan struct{}, 1)}
	resting.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(restAfter):
				t.between(s.rest)
			}
		}
	})
	handlers := sftp.Handlers{FileGet: s, FilePut: s, FileCmd: s, FileList: s}
	return sftp.NewRequestServer(t, handlers, sftp.WithRSMaxTxPacket(maxPacket-1024)).Serve() // sshfs takes a short read for the end
}

// rest frees the read-ahead buffers of the files that have not been read lately.
func (s *session) rest() {
	for _, f := range s.files {
		if f.draft != nil {
			f.draft.Rest()
		}
	}
}

// enter sees each request before the library. It returns a response for the requests that it serves itself, init
// and fsync, and nil for all others.
func (s *session) enter(request packet) packet {
	s.request, s.file = request, nil
	switch subject, rest := request.subject(); request.kind() {
	case kindInit:
		return version()
	case kindClose:
		delete(s.files, subject)
	case kindFstat, kindFsetstat: // the library passes on only the path, not the handle
		s.file = s.files[subject]
	case kindExtended:
		if handle, _ := cutString(rest); subject == fsync {
			return statusOf(request, s.sync(s.files[handle]))
		}
	}
	return nil
}

// leave sees each response, and learns from it which handle the library has given to a newly opened file.
func (s *session) leave(response packet) {
	if response.kind() == kindHandle && s.file != nil {
		handle, _ := response.subject()
		s.files[handle] = s.file
	}
}

func (s *session) sync(f *file) error {
	if f == nil {
		return dfs.Errorf(dfs.Invalid, "only an open file can be synced")
	}
	_, err := do(s, "fsync", f.name, func(context.Context) (any, error) { return nil, f.publish() })
	return err
}

// do serves a request, and records it for the metrics and the audit log.
func do[T any](s *session, operation, subject string, serve func(context.Context) (T, error)) (T, error) {
	ctx, record := s.begin(operation, subject)
	result, err := serve(ctx)
	return result, s.record(record, err)
}

func (s *session) begin(operation, subject string) (context.Context, *gateway.Record) {
	ctx, id := dfs.WithTrace(s.ctx)
	return ctx, &gateway.Record{Protocol: protocolName, Operation: operation, ID: id, Key: s.user.Name, Person: s.user.Person, Address: s.remote, Subject: subject, Began: time.Now()}
}

// record counts and logs a finished request, and returns its error in the form that the library needs.
func (s *session) record(record *gateway.Record, err error) error {
	record.Code, record.Err = codeOf(err), err
	s.gateway.Record(record)
	return rejectionOf(err)
}

func codeOf(err error) string { return string(cmp.Or(dfs.CodeOf(err), "ok")) }

// rejection is an error without its causes: the library would take an io.EOF among them for the end
// of the file.
type rejection struct {
	message string
	status  error
}

func (r rejection) Error() string { return r.message }
func (r rejection) Unwrap() error { return r.status }

func rejectionOf(err error) error {
	if _, done := err.(rejection); err == nil || done {
		return err
	}
	r := rejection{dfs.Printable(dfs.MessageOf(err)), sftp.ErrSSHFxFailure}
	switch dfs.CodeOf(err) {
	case dfs.NotFound, dfs.NotDirectory:
		r.status = sftp.ErrSSHFxNoSuchFile
	case dfs.Forbidden, dfs.Unauthenticated, dfs.Retained:
		r.status = sftp.ErrSSHFxPermissionDenied
	case dfs.MethodNotAllowed:
		r.status = sftp.ErrSSHFxOpUnsupported
	}
	return r
}

func (s *session) resolve(ctx context.Context, name string, follow bool) (string, error) {
	full, err := s.root.Reach(ctx, s.user, name, follow)
	return full.String(), err
}

// publishWithin publishes the files that the session is writing at or below a path. sshfs does not wait for a
// close, so the close may arrive after a rename. A request that will be refused must not get here: it would publish
// half a file.
func (s *session) publishWithin(full string) (err error) {
	for _, f := range s.files {
		if _, within := cutDir(f.path, full); within && f.live() {
			err = cmp.Or(err, f.publish())
		}
	}
	return err
}

// writesBelow tells whether the session has a file open for writing somewhere in a directory.
func (s *session) writesBelow(dir string) bool {
	for _, f := range s.files {
		if rest, within := cutDir(f.path, dir); within && rest != "" && f.live() {
			return true
		}
	}
	return false
}

// occupies tells whether the session is writing a file at or below a path.
func (s *session) occupies(full string) bool { return s.written(full) != nil || s.writesBelow(full) }

// vacant is resolve for a path at which something is to be created. It fails if the session is writing a file
// there, which the cluster may not know yet.
func (s *session) vacant(ctx context.Context, name string) (string, error) {
	full, err := s.resolve(ctx, name, false)
	if err == nil && s.occupies(full) {
		err = errExists(name)
	}
	return full, err
}

func errExists(name string) error {
	return dfs.Errorf(dfs.Exists, "%s exists; choose another name", name)
}

// cutDir returns the rest of the path full after dir, and whether full is dir or lies below it.
func cutDir(full, dir string) (string, bool) {
	rest, ok := strings.CutPrefix(full, dir)
	return rest, ok && (rest == "" || rest[0] == '/')
}

// written returns the file that the session has open for writing at a path, or nil.
func (s *session) written(full string) *file {
	for _, f := range s.files {
		if f.path == full && f.live() {
			return f
		}
	}
	return nil
}

// forget marks the open files at a path as gone, after the session has removed or replaced that path.
func (s *session) forget(full string) {
	for _, f := range s.files {
		f.gone = f.gone || f.path == full
	}
}

// Filecmd implements sftp.FileCmder.
func (s *session) Filecmd(r *sftp.Request) error {
	subject := r.Filepath
	if r.Target != "" {
		subject += " -> " + r.Target
	}
	_, err := do(s, strings.ToLower(r.Method), subject, func(ctx context.Context) (any, error) {
		err := s.command(ctx, r)
		if errors.Is(err, client.ErrNotFound) {
			err = cmp.Or(s.forbidden(ctx, r), err)
		}
		return nil, err
	})
	return err
}

func (s *session) command(ctx context.Context, r *sftp.Request) error {
	switch r.Method {
	case "Setstat":
		return s.setstat(ctx, r)
	case "Rename", "PosixRename":
		return s.rename(ctx, r)
	case "Remove", "Rmdir":
		return s.remove(ctx, r.Filepath, r.Method == "Rmdir")
	case "Mkdir":
		return s.mkdir(ctx, r.Filepath)
	case "Symlink":
		return s.symlink(ctx, r.Filepath, r.Target)
	case "Link":
		return s.link(ctx, r.Filepath, r.Target)
	}
	return dfs.Errorf(dfs.MethodNotAllowed, "%.40q is not supported", r.Method)
}

// forbidden explains a command that has failed with "not found", which is also how the NameNodes refuse a change at
// a path that the user may not see. It returns the rejection for such a path of the command, or nil.
func (s *session) forbidden(ctx context.Context, r *sftp.Request) error {
	for _, name := range []string{r.Filepath, r.Target} {
		if name == "" {
			continue
		}
		if _, err := s.stat(ctx, name, false); errors.Is(err, client.ErrForbidden) {
			return err
		}
	}
	return nil
}

// PosixRename implements sftp.PosixRenameFileCmder.
func (s *session) PosixRename(r *sftp.Request) error { return s.Filecmd(r) }

func (s *session) rename(ctx context.Context, r *sftp.Request) error {
	if r.Filepath == "/" || r.Target == "/" {
		return dfs.Errorf(dfs.Forbidden, "the root cannot be moved or replaced; name something in it")
	}
	from, badFrom := s.resolve(ctx, r.Filepath, false)
	to, badTo := s.resolve(ctx, r.Target, false)
	if err := cmp.Or(badFrom, badTo); err != nil {
		return err
	}
	if err := s.checkRename(ctx, r, from, to); err != nil {
		return err
	}
	for _, full := range []string{from, to} {
		if err := s.publishWithin(full); err != nil {
			return err
		}
	}
	if err := s.user.RenameWith(ctx, from, to, client.Placing{Replace: r.Method == "PosixRename"}); err != nil || from == to {
		return err
	}
	s.forget(to)
	for _, f := range s.files {
		if rest, within := cutDir(f.path, from); within {
			f.moved(to + rest)
		}
	}
	return nil
}

// checkRename refuses a rename that is bound to fail, before open files are published for its sake.
func (s *session) checkRename(ctx context.Context, r *sftp.Request, from, to string) error {
	for _, f := range s.files {
		if _, within := cutDir(f.path, from); within && f.writers > 0 && !f.gone && f.failure != nil {
			return f.failure // or what is left of it would take the place of a good file
		}
	}
	if !s.occupies(from) && !s.occupies(to) { // nothing would be published, so the NameNodes can decide
		return nil
	}
	source, err := s.stat(ctx, r.Filepath, false)
	if err != nil {
		return err
	}
	target, err := s.stat(ctx, r.Target, false)
	switch {
	case errors.Is(err, client.ErrNotFound):
		return nil
	case err != nil:
		return err
	case r.Method != "PosixRename":
		return errExists(r.Target)
	case source.IsDir() != target.IsDir():
		return dfs.Errorf(dfs.Invalid, "a file and a directory cannot replace each other; remove %s first", r.Target)
	case from != to && s.writesBelow(to):
		return errNotEmpty(r.Target)
	}
	return nil
}

func errNotEmpty(name string) error {
	return dfs.Errorf(dfs.NotEmpty, "a file is being written in %s; close and remove it first", name)
}

// remove moves a file into the trash. An empty directory is not worth keeping.
func (s *session) remove(ctx context.Context, name string, directory bool) error {
	if name == "/" {
		return dfs.Errorf(dfs.Forbidden, "the root cannot be removed; name something in it")
	}
	full, err := s.resolve(ctx, name, false)
	if err != nil {
		return err
	}
	if f := s.written(full); f != nil && !directory {
		if err := f.publish(); err != nil {
			return err
		}
	}
	e, err := s.user.Lstat(ctx, full)
	switch {
	case err != nil:
		return err
	case e.IsDir() && !directory:
		return dfs.Errorf(dfs.IsDirectory, "%s is a directory; use rmdir", name)
	case !e.IsDir() && directory:
		return dfs.Errorf(dfs.Invalid, "%s is not a directory; use rm", name)
	case s.writesBelow(full):
		return errNotEmpty(name)
	}
	if err = s.user.Delete(ctx, full, client.DeleteOptions{Permanent: directory, If: client.Condition{Version: e.Version}}); err == nil {
		s.forget(full)
	}
	return err
}

func (s *session) mkdir(ctx context.Context, name string) error {
	full, err := s.vacant(ctx, name)
	if err != nil {
		return err
	}
	attributes, err := client.NewAttributes(firstAttributes(s.request))
	if err != nil {
		return err
	}
	return s.user.MkdirWith(ctx, full, client.MkdirOptions{Attributes: attributes})
}

// link also stores what the session has written to the file, as rename does.
func (s *session) link(ctx context.Context, existing, name string) error {
	from, badFrom := s.resolve(ctx, existing, false)
	to, badTo := s.vacant(ctx, name)
	if err := cmp.Or(badFrom, badTo); err != nil {
		return err
	}
	if s.written(from) != nil {
		if _, err := s.user.Lstat(ctx, to); err == nil {
			return errExists(name)
		}
		if _, err := s.user.Stat(ctx, path.Dir(to)); err != nil {
			return err
		}
		if err := s.publishWithin(from); err != nil {
			return err
		}
	}
	return s.user.Link(ctx, from, to, client.LinkOptions{})
}

func (s *session) symlink(ctx context.Context, target, name string) error {
	full, err := s.vacant(ctx, name)
	if err != nil {
		return err
	}
	if _, err := s.user.Stat(ctx, path.Dir(full)); err != nil { // the cluster would make it
		return err
	}
	return s.user.Symlink(ctx, target, full, client.SymlinkOptions{})
}

// setstat keeps size, owner, permissions and the time of the last change.
func (s *session) setstat(ctx context.Context, r *sftp.Request) error {
	given, values := decodeAttributes(r.Flags, r.Attrs)
	if values == nil {
		return dfs.Errorf(dfs.Invalid, "the attributes are shorter than their flags say")
	}
	set := make(map[string]string)
	if given.Permissions {
		set[dfs.AttrMode] = formatMode(values.Mode)
	}
	if given.UidGid {
		for name, id := range map[string]uint32{dfs.AttrUID: values.UID, dfs.AttrGID: values.GID} {
			if id != math.MaxUint32 { // which leaves it as it is
				set[name] = strconv.FormatUint(uint64(id), 10)
			}
		}
	}
	if given.Acmodtime {
		set[dfs.AttrMTime] = dfs.FormatTime(values.ModTime())
	}
	var full string
	var err error
	f := s.file
	if f == nil {
		if full, err = s.resolve(ctx, r.Filepath, true); err != nil {
			return err
		}
		f = s.written(full)
	}
	if given.Size && f != nil {
		err = f.truncate(int64(values.Size))
	} else if given.Size {
		err = s.resize(ctx, r.Filepath, int64(values.Size))
	}
	switch {
	case err != nil || len(set) == 0:
		return err
	case f != nil:
		return f.setAttributes(set)
	}
	e, err := s.user.Stat(ctx, full) // a link would keep them for itself
	if err != nil {
		return err
	}
	return s.store(ctx, e, set)
}

// resize opens the file for a moment, so that the bounds of open files hold for it too.
func (s *session) resize(ctx context.Context, name string, size int64) error {
	f, err := s.open(ctx, name, sftp.FileOpenFlags{Write: true})
	if err != nil {
		return err
	}
	defer f.release()
	if err := f.truncate(size); err != nil {
		return err
	}
	return f.publish()
}

func (s *session) store(ctx context.Context, e client.Entry, set map[string]string) error {
	attributes, err := client.NewAttributes(set)
	if err != nil {
		return err
	}
	return s.user.SetAttributes(ctx, e.Path, client.AttributeChange{Set: attributes, Inode: e.Inode})
}

// StatVFS implements sftp.StatVFSFileCmder.
func (s *session) StatVFS(r *sftp.Request) (*sftp.StatVFS, error) {
	return do(s, "statvfs", r.Filepath, func(ctx context.Context) (*sftp.StatVFS, error) {
		full, err := s.root.Resolve(ctx, s.user, r.Filepath, true)
		if err != nil {
			return nil, err
		}
		used, free, err := s.user.FreeSpace(ctx, full)
		left := uint64(free / blockSize)
		return &sftp.StatVFS{Bsize: blockSize, Frsize: blockSize, Blocks: uint64(used/blockSize) + left, Bfree: left, Bavail: left, Namemax: dfs.MaxNameLength}, err
	})
}

// RealPath implements sftp.RealPathFileLister.
func (s *session) RealPath(name string) (string, error) {
	return do(s, "realpath", name, func(ctx context.Context) (string, error) {
		full, err := s.resolve(ctx, name, true)
		return s.root.Name(full), err
	})
}

// Readlink implements sftp.ReadlinkFileLister.
func (s *session) Readlink(name string) (string, error) {
	return do(s, "readlink", name, func(ctx context.Context) (string, error) {
		e, err := s.stat(ctx, name, false)
		if err == nil && e.Mode().Type() != fs.ModeSymlink {
			err = dfs.Errorf(dfs.Invalid, "%s is not a symbolic link", name)
		}
		return e.Target(), err
	})
}
