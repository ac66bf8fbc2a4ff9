//go:build linux

package outage

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// timeout is how long the clients wait for the NameNodes.
const timeout = 10 * time.Second

// protocol is a client with the user's key. Paths are those of the cluster. What the protocol
// cannot do is nil.
type protocol struct {
	name          string
	writesInPlace bool // a failed write may leave the beginning of a file
	listsAtOnce   bool // its client has no middle of a listing to wait in

	read            func(path string, to io.Writer) error
	write           func(path string, from io.Reader) error
	list            func(dir string, found func(name string)) error
	copy, move      func(from, to string) error
	moveOut, moveIn func(from, to string) error // to and from a local disk
}

var protocols = []func(*site) *protocol{commandLine, library, ioFS, mount, s3Gateway, webDAV, sftpGateway, dashboard}

// run returns an error that has what a failed program has printed.
func run(cmd *exec.Cmd) error {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	err := cmd.Run()
	if err == nil {
		return nil
	}
	text := strings.TrimSpace(stderr.String())
	if strings.Contains(text, "No such file") || strings.Contains(text, "there is no /") {
		err = fs.ErrNotExist
	}
	return fmt.Errorf("%w: %s", err, text[strings.LastIndexByte(text, '\n')+1:])
}

func commandLine(s *site) *protocol {
	dfs := func(in io.Reader, out io.Writer, args ...string) error {
		cmd := s.CommandAs(s.key, append([]string{"--timeout", timeout.String()}, args...)...)
		cmd.Stdin = in
		cmd.Stdout = out
		return run(cmd)
	}
	return &protocol{
		name:  "cli",
		read:  func(path string, to io.Writer) error { return dfs(nil, to, "cat", path) },
		write: func(path string, from io.Reader) error { return dfs(from, nil, "put", "-", path) },
		copy:  func(from, to string) error { return dfs(nil, nil, "cp", from, to) },
		move:  func(from, to string) error { return dfs(nil, nil, "mv", from, to) },
		list: func(dir string, found func(string)) error {
			output, input := io.Pipe()
			go func() { input.CloseWithError(dfs(nil, input, "ls", dir)) }()
			lines := bufio.NewScanner(output)
			for lines.Scan() {
				found(lines.Text())
			}
			return lines.Err()
		},
		moveOut: func(from, to string) error {
			if err := dfs(nil, nil, "sync", "dfs:"+from, to); err != nil {
				return err
			}
			return dfs(nil, nil, "rm", from)
		},
		moveIn: func(from, to string) error {
			if err := dfs(nil, nil, "sync", from, "dfs:"+to); err != nil {
				return err
			}
			return os.Remove(from)
		},
	}
}

func (s *site) userClient() *client.Client {
	return inproc.NewClient(s.t, client.Config{NameNodes: []string{s.URL("s1")}, Credential: s.key, Timeout: timeout, Patience: timeout})
}

func library(s *site) *protocol {
	c := s.userClient()
	ctx := s.t.Context()
	return &protocol{
		name: "library",
		read: func(path string, to io.Writer) error {
			file, err := c.Open(ctx, path)
			return readAll(to, file, err)
		},
		write: func(path string, from io.Reader) error {
			file, err := c.Create(ctx, path, client.UploadOptions{})
			return writeAll(from, file, err)
		},
		copy: func(from, to string) error { return c.Copy(ctx, from, to, client.Placing{}) },
		move: func(from, to string) error { return c.Rename(ctx, from, to) },
		list: func(dir string, found func(string)) error {
			for entry, err := range c.List(ctx, dir) {
				if err != nil {
					return err
				}
				found(entry.Name)
			}
			return nil
		},
	}
}

// readAll reads a file that was just opened. Like much code, it takes any io.EOF for the end.
func readAll(to io.Writer, file io.ReadCloser, err error) error {
	if err != nil {
		return err
	}
	defer file.Close() // only read from
	_, err = io.Copy(to, struct{ io.Reader }{file})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// writeAll writes a file that was just created. Like much code, it closes it after an error too.
func writeAll(from io.Reader, file io.WriteCloser, err error) error {
	if err != nil {
		return err
	}
	_, err = io.Copy(file, from)
	return errors.Join(err, file.Close())
}

// readers returns the part of a protocol that an fs.FS has.
func readers(name string, tree fs.FS) *protocol {
	return &protocol{
		name: name,
		read: func(path string, to io.Writer) error {
			file, err := tree.Open(path[1:])
			return readAll(to, file, err)
		},
		list: func(dir string, found func(string)) error {
			file, err := tree.Open(dir[1:])
			if err != nil {
				return err
			}
			defer file.Close() // only read from
			for {
				entries, err := file.(fs.ReadDirFile).ReadDir(10)
				for _, entry := range entries {
					found(entry.Name())
				}
				if errors.Is(err, io.EOF) {
					return nil
				} else if err != nil {
					return err
				}
			}
		},
	}
}

func ioFS(s *site) *protocol { return readers("iofs", s.userClient().FS(s.t.Context())) }

func mount(s *site) *protocol {
	dir, _ := s.Mount(s.key, "--timeout", timeout.String())
	p := readers("mount", os.DirFS(dir))
	p.writesInPlace = true
	// Other processes read and write: each fork of this one would close, and so commit, an open file.
	p.read = func(path string, to io.Writer) error {
		cat := exec.Command("cat", dir+path)
		cat.Stdout = to
		return run(cat)
	}
	p.write = func(path string, from io.Reader) error {
		dd := exec.Command("dd", "bs=128K", "status=none", "of="+dir+path)
		dd.Stdin = from
		return run(dd)
	}
	p.copy = func(from, to string) error { return run(exec.Command("cp", dir+from, dir+to)) }
	p.move = func(from, to string) error { return run(exec.Command("mv", dir+from, dir+to)) }
	p.moveOut = func(from, to string) error { return run(exec.Command("mv", dir+from, to)) }
	p.moveIn = func(from, to string) error { return run(exec.Command("mv", from, dir+to)) }
	return p
}
