//go:build linux

package outage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// cell is one operation of one protocol, in a directory of its own.
type cell struct {
	*site
	protocol  *protocol
	operation *operation
	midway    bool // the failure comes in its middle, and not before it
	dir       string
	local     string // a file outside the cluster

	pause     func() // is called in the middle
	err       error  // what the client has reported
	ended     time.Time
	recovered bool // it has run again after the failure
	got       bytes.Buffer
	names     []string
}

type operation struct {
	name    string
	oneStep bool
	has     func(*protocol) bool
	run     func(*cell) error
	check   func(*cell) // once the operator can look again
}

var operations = []*operation{
	{
		name: "read",
		has:  func(*protocol) bool { return true },
		run:  func(c *cell) error { return c.protocol.read(c.source(), pausingWriter{&c.got, c.pause}) },
		check: func(c *cell) {
			c.checkBytes("what was read", c.got.Bytes(), c.err == nil)
			c.got = bytes.Buffer{}
		},
	},
	{
		name: "write",
		has:  func(p *protocol) bool { return p.write != nil },
		run: func(c *cell) error {
			const middle = fileSize - chunkSize
			return c.protocol.write(c.target(), io.MultiReader(bytes.NewReader(c.content[:middle]), pausingReader(c.pause), bytes.NewReader(c.content[middle:])))
		},
		check: func(c *cell) { c.checkTarget(c.err == nil) },
	},
	{
		name: "list",
		has:  func(*protocol) bool { return true },
		run: func(c *cell) error {
			return c.protocol.list(crowded, func(name string) {
				c.pause()
				c.names = append(c.names, name)
			})
		},
		check: func(c *cell) {
			slices.Sort(c.names)
			if c.err == nil && !slices.Equal(c.names, crowdNames()) {
				c.errorf("a listing without an error has %d of %d names, beginning with %.80q", len(c.names), crowdSize, fmt.Sprint(c.names))
			}
			c.names = nil
		},
	},
	{
		name: "copy", oneStep: true,
		has: func(p *protocol) bool { return p.copy != nil },
		run: func(c *cell) error { return c.protocol.copy(c.source(), c.target()) },
		check: func(c *cell) {
			c.checkStored(c.source(), true)
			c.checkTarget(c.err == nil)
		},
	},
	{
		name: "move", oneStep: true,
		has:   func(p *protocol) bool { return p.move != nil },
		run:   func(c *cell) error { return c.protocol.move(c.source(), c.target()) },
		check: func(c *cell) { c.checkTarget(c.sourceIsGone()) },
	},
	{
		name: "move-out", oneStep: true,
		has: func(p *protocol) bool { return p.moveOut != nil },
		run: func(c *cell) error { return c.protocol.moveOut(c.source(), c.local) },
		check: func(c *cell) {
			if c.sourceIsGone() {
				data, err := os.ReadFile(c.local)
				c.must(err)
				c.checkBytes("the local file", data, true)
			}
		},
	},
	{
		name: "move-in", oneStep: true,
		has: func(p *protocol) bool { return p.moveIn != nil },
		run: func(c *cell) error { return c.protocol.moveIn(c.local, c.target()) },
		check: func(c *cell) {
			_, err := os.Stat(c.local)
			c.checkTarget(c.err == nil || err != nil)
		},
	},
}

func (s *site) newCells() (cells []*cell) {
	for _, connect := range protocols {
		p := connect(s)
		for _, op := range operations {
			if !op.has(p) {
				continue
			}
			for _, when := range []string{"before", "midway"} {
				c := &cell{site: s, protocol: p, operation: op, midway: when == "midway"}
				c.dir = fmt.Sprintf("%s/%s.%s.%s", top, p.name, op.name, when)
				if op.name == "move-out" { // it would make space under the quota
					c.dir = "/s3/outgoing" + c.dir
				}
				c.local = s.t.TempDir() + "/local"
				c.prepare()
				cells = append(cells, c)
			}
		}
	}
	return cells
}

func (c *cell) source() string { return c.dir + "/source" }
func (c *cell) target() string { return c.dir + "/target" }

func (c *cell) errorf(format string, args ...any) {
	c.t.Helper()
	c.t.Errorf("WRONG %s (after the recovery: %t): %s", c.dir, c.recovered, fmt.Sprintf(format, args...))
}

// prepare makes the source and removes the target. A source that is still good stays, and with
// it whatever a client has cached of it.
func (c *cell) prepare() {
	ctx := c.t.Context()
	if c.losesData || !c.exists(c.source()) {
		c.must(c.operator.Copy(ctx, original, c.source(), client.Placing{Replace: true}))
	}
	if c.exists(c.target()) {
		c.must(c.operator.Delete(ctx, c.target(), client.DeleteOptions{Permanent: true}))
	}
	c.must(os.RemoveAll(c.local))
	if c.operation.name == "move-in" {
		c.must(os.WriteFile(c.local, c.content, 0o600))
	}
	c.got.Reset()
	c.names = nil
}

func (c *cell) exists(name string) bool {
	_, err := c.operator.Stat(c.t.Context(), name)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	c.must(err)
	return true
}

// sourceIsGone checks the source of a move: it is gone, or whole after an error.
func (c *cell) sourceIsGone() bool {
	if !c.exists(c.source()) {
		return true
	}
	if c.err == nil {
		c.errorf("a move without an error has left its source")
	}
	c.checkStored(c.source(), true)
	return false
}

func (c *cell) checkTarget(needed bool) {
	if c.exists(c.target()) {
		c.checkStored(c.target(), needed || !c.protocol.writesInPlace)
	} else if needed {
		c.errorf("the target is missing; the client has reported: %v", c.err)
	}
}

func (c *cell) checkStored(name string, whole bool) {
	if c.losesData && !c.recovered {
		entry, err := c.operator.Stat(c.t.Context(), name)
		if err != nil || whole && entry.Size != fileSize {
			c.errorf("%s has %d bytes: %v", name, entry.Size, err)
		}
		return
	}
	data := bytes.NewBuffer(make([]byte, 0, fileSize))
	if _, err := c.operator.Download(c.t.Context(), name, data, client.DownloadOptions{}); err != nil {
		c.errorf("%v", err)
		return
	}
	c.checkBytes(name, data.Bytes(), whole)
}

func (c *cell) checkBytes(what string, data []byte, whole bool) {
	if !bytes.HasPrefix(c.content, data) {
		c.errorf("%s has wrong bytes among its %d; the client has reported: %v", what, len(data), c.err)
	} else if whole && len(data) != fileSize {
		c.errorf("%s has %d of %d bytes; the client has reported: %v", what, len(data), fileSize, c.err)
	}
}

type pausingWriter struct {
	to    io.Writer
	pause func()
}

func (w pausingWriter) Write(p []byte) (int, error) {
	w.pause()
	return w.to.Write(p)
}

// pausingReader is empty, and takes its time to say so.
type pausingReader func()

func (pause pausingReader) Read([]byte) (int, error) {
	pause()
	return 0, io.EOF
}
