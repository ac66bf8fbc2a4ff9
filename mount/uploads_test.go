//go:build linux

package mount_test

import (
	"context"
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

func TestAKeyThatOnlyAdds(t *testing.T) {
	all := newSerialBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
	for name, grants := range map[string][]string{"blind": {"add:/blind"}, "reading": {"add:/reading", "read:/reading"}} {
		all.run(name, func(b bed, root string) {
			ctx := b.t.Context()
			dir := b.mount(root, func(s *setup) {
				s.client.Credential = b.Key(name, grants...)
				s.Writeback = name == "reading"
				s.SpoolSize = 2 << 20
			})
			large := random(1<<20 + 1) // too large for the queue
			must(b.t, os.Mkdir(dir+"/d", 0o755), writeFile(dir+"/d/large", large))
			b.stored(root+"/d/large", large)
			must(b.t, b.program("sh", "-c", `{ /bin/echo one; echo two; } >"$0"`, dir+"/shell").Run())
			bound := b.t.TempDir()
			must(b.t, b.program("unshare", "--mount", "sh", "-ec", `mount --bind "$0" "$1"; echo bound >"$1/bound"; echo copy >"$0/copy"`, dir, bound).Run())
			b.refused("replacing", writeFile(dir+"/d/large", "x"), syscall.EACCES)

			f := b.open(dir+"/synced", os.O_WRONLY|os.O_CREATE)
			must(b.t, write(f, "whole"), f.Chmod(0o600), f.Sync())
			b.refused("a write after the upload", write(f, "more"), syscall.EACCES)
			b.stored(root+"/synced", "whole")
			if entry, err := b.Operator.Stat(ctx, root+"/synced"); err != nil || entry.Mode().Perm() != 0o600 {
				b.t.Errorf("%+v, %v; want the mode 600", entry, err)
			}
			b.stored(root+"/shell", "one\ntwo\n")
			b.stored(root+"/bound", "bound\n")
			b.stored(root+"/copy", "copy\n") // through the copy of the mount in another namespace

			_, err := os.OpenFile(dir+"/none", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
			b.refused("appending", err, syscall.EACCES)
			b.refused("more than the spool takes", writeFile(dir+"/none", large+large), syscall.ENOSPC)
			if _, err := b.Operator.Stat(ctx, root+"/none"); !errors.Is(err, client.ErrNotFound) {
				b.t.Errorf("a refused file has left something: %v", err)
			}
			b.refused("the next sync", b.open(dir, os.O_RDONLY).Sync(), syscall.ENOSPC)
		})
	}
}

func TestTheEndOfAMountSavesAnOpenUpload(t *testing.T) {
	b := newBed(t, 1)
	must(t, b.Operator.Mkdir(t.Context(), "/inbox"))
	r := refusing{bed: b, root: "/inbox", one: t.TempDir(), spool: t.TempDir()}
	c := inproc.NewClient(t, client.Config{NameNodes: b.URLs(), Credential: b.Key("adder", "add:/inbox")})
	ctx, end := context.WithCancel(t.Context())
	defer end()
	ready, stop, ended := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		config := mount.Config{Dir: r.one, Root: r.root, SpoolDir: r.spool, Stop: stop, Logger: b.Logger("mount")}
		ended <- mount.Serve(ctx, c, config, func() { close(ready) })
	}()
	select {
	case <-ready:
	case err := <-ended:
		t.Fatal(err)
	}
	must(t, write(b.open(r.one+"/f", os.O_WRONLY|os.O_CREATE), "accepted"))
	end()
	close(stop)
	if err := <-ended; err == nil {
		t.Error("the mount has ended without an error")
	}
	r.hasSaved("accepted")
}
