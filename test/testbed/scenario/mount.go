package scenario

import (
	"io"
	"os"
	"path"
)

var mountProtocol = protocol{
	name: "mount", inPlace: true,
	read: func(c caller, name string) (string, error) {
		var content []byte
		err := c.mounted(func(m FileSystem) (err error) {
			content, err = readWhole(m, name)
			return err
		})
		return string(content), err
	},
	list: func(c caller, dir string) (names []string, _ error) {
		err := c.mounted(func(m FileSystem) (err error) {
			names, err = m.ReadDir(dir)
			return err
		})
		return names, err
	},
	put:    func(c caller, name, data string) error { return mountWrite(c, name, os.O_CREATE|os.O_TRUNC, data, nil) },
	append: func(c caller, name, data string) error { return mountWrite(c, name, os.O_APPEND, data, nil) },
	edit:   func(c caller, name, data string, offsets []int) error { return mountWrite(c, name, 0, data, offsets) },
	truncate: func(c caller, name string, size int) error {
		return c.mounted(func(m FileSystem) error { return m.Truncate(reopened(m, name), int64(size)) })
	},
	copy: func(c caller, from, to string) error {
		return c.mounted(func(m FileSystem) error { return c.stored(m, to, m.Copy(from, to)) })
	},
	move: func(c caller, from, to string) error {
		return c.mounted(func(m FileSystem) error { return m.Rename(reopened(m, from), reopened(m, to)) })
	},
	link: func(c caller, from, to string) error {
		return c.mounted(func(m FileSystem) error { return m.Link(reopened(m, from), to) })
	},
	remove: func(c caller, name string) error {
		return c.mounted(func(m FileSystem) error { return c.stored(m, name, m.Unlink(reopened(m, name))) })
	},
}

func readWhole(m FileSystem, name string) ([]byte, error) {
	f, err := m.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close() // nothing was written
	return io.ReadAll(f)
}

func writeWhole(m FileSystem, name, data string) error {
	f, err := m.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	return writeAndClose(f, data, nil)
}

func mountWrite(c caller, name string, flags int, data string, offsets []int) error {
	return c.mounted(func(m FileSystem) error {
		c.workIn(m, name)
		f, err := m.OpenFile(name, os.O_WRONLY|flags)
		if err != nil {
			return err
		}
		return c.stored(m, name, writeAndClose(f, data, offsets))
	})
}

// stored waits for a change through a mount that may have only queued it: a mount that is killed loses its queue.
func (c caller) stored(m FileSystem, name string, changed error) error {
	if changed != nil || c.mountMode != "--writeback" {
		return changed
	}
	return m.SyncDir(path.Dir(name))
}

// reopened opens a path in a mount and returns it: only an open is promised to see what other
// machines have just done.
func reopened(m FileSystem, name string) string {
	if f, err := m.OpenFile(name, os.O_RDONLY); err == nil { // otherwise the operation that follows tells why
		_ = f.Close() // nothing was written
	}
	return name
}

// workIn makes enough calls in the directory of a file for a mount to ask for a delegation.
func (c caller) workIn(m FileSystem, name string) {
	for range 7 {
		_ = m.Access(path.Dir(name) + "/probe") // there is none
	}
}
