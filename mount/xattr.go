//go:build linux

package mount

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	userPrefix = "user." // of the only extended attributes that are kept
	// encodedPrefix marks a value in base64, as getfattr does: attributes of a cluster are text.
	encodedPrefix = "0s"
)

func encodeValue(data []byte) string {
	if text := string(data); utf8.Valid(data) && !strings.Contains(text, "\x00") && !strings.HasPrefix(text, encodedPrefix) {
		return text
	}
	return encodedPrefix + base64.StdEncoding.EncodeToString(data)
}

func decodeValue(text string) []byte {
	if encoded, ok := strings.CutPrefix(text, encodedPrefix); ok {
		if data, err := base64.StdEncoding.DecodeString(encoded); err == nil {
			return data
		}
	}
	return []byte(text)
}

// fill returns the size also when there is no room: that is how programs ask for it.
func fill(dest, data []byte) (uint32, fuse.Status) {
	if copy(dest, data) < len(data) {
		return uint32(len(data)), fuse.ERANGE
	}
	return uint32(len(data)), fuse.OK
}

// GetXAttr implements fuse.RawFileSystem.
func (fs *fileSystem) GetXAttr(interrupted <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	if name == drainAttribute && in.NodeId == rootID {
		status := fs.serve(interrupted, in, func(ctx context.Context) error { return fs.syncAll(ctx, unmounter) })
		if !status.Ok() && !slices.Contains(drainErrors, error(syscall.Errno(status))) {
			status = fuse.EIO
		}
		return 0, cmp.Or(status, fuse.ENOATTR)
	}
	if !strings.HasPrefix(name, userPrefix) { // ls then stops asking each file for its ACL and label
		return 0, fuse.ENOTSUP
	}
	text, ok := fs.nodes.info(fs.nodes.get(in.NodeId)).Attributes.Get(name)
	if !ok {
		return 0, fuse.ENOATTR
	}
	return fill(dest, decodeValue(text))
}

// ListXAttr implements fuse.RawFileSystem.
func (fs *fileSystem) ListXAttr(_ <-chan struct{}, in *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	var names []byte
	for name := range fs.nodes.info(fs.nodes.get(in.NodeId)).Attributes.All() {
		if strings.HasPrefix(name, userPrefix) {
			names = append(append(names, name...), 0)
		}
	}
	return fill(dest, names)
}

// SetXAttr implements fuse.RawFileSystem.
func (fs *fileSystem) SetXAttr(interrupted <-chan struct{}, in *fuse.SetXAttrIn, name string, data []byte) fuse.Status {
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		return fs.changeXAttr(ctx, in.NodeId, name, in.Flags, map[string]string{name: encodeValue(data)})
	})
}

// RemoveXAttr implements fuse.RawFileSystem.
func (fs *fileSystem) RemoveXAttr(interrupted <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return fs.serve(interrupted, in, func(ctx context.Context) error {
		return fs.changeXAttr(ctx, in.NodeId, name, unix.XATTR_REPLACE, nil, name)
	})
}

func (fs *fileSystem) changeXAttr(ctx context.Context, id uint64, name string, flags uint32, set map[string]string, remove ...string) error {
	if !strings.HasPrefix(name, userPrefix) {
		return syscall.ENOTSUP
	}
	f := fs.nodes.fileOf(fs.nodes.get(id))
	if err := f.take(ctx); err != nil {
		return err
	}
	defer f.give()
	switch _, there := fs.nodes.info(f.node).Attributes.Get(name); {
	case there && flags&unix.XATTR_CREATE != 0:
		return syscall.EEXIST
	case !there && flags&unix.XATTR_REPLACE != 0:
		return syscall.ENODATA
	}
	return fs.setAttributes(ctx, f, set, remove...)
}
