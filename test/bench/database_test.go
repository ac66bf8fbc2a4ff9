//go:build linux

package bench

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

const (
	pageSize   = 4 * kib
	queueDepth = 16
)

var databaseMounts = []system{
	ours(func(t *turn) { runDatabases(t, t.servers(3).mount().dir) }),
	{name: "MooseFS", peer: true, apart: true, measure: func(t *turn) { runDatabases(t, peers.MooseFS(t).Dir) }},
}

func runDatabases(t *turn, dir string) {
	size := t.size("LARGE_MIB", 10<<10, 256) * mib
	t.record("size of the file, MiB", float64(size/mib), aim{Check: true})
	large := newImage(t, filepath.Join(dir, "large"), size)
	defer large.close(t) // the mount ends before the test's cleanup
	t.record("4 KiB reads at random, one at a time, per second", t.forAWhile(1, large.read))
	t.record("the same, 16 at once", t.forAWhile(queueDepth, large.read), times(1.5, "MooseFS"))
	t.record("KiB moved by such a read", t.kibMoved(func() error { return large.read(t.Context(), 0) }), lessIsBetter)

	opening, transaction := large.costs(t)
	reference := newImage(t, filepath.Join(dir, "reference"), referenceSize)
	defer reference.close(t)
	_, referenceTransaction := reference.costs(t)
	t.record("KiB moved by an `open`", opening, lessIsBetter)
	t.record("KiB moved by 8 reads and a synced write", transaction, lessIsBetter)
	t.record("those, over the same in a file of 64 MiB", transaction/referenceTransaction, checkAtMost(2))
	runPostgres(t, dir)
}

// image is a file that is used with O_DIRECT, as the disk of a virtual machine is.
type image struct {
	file    *os.File
	pages   int
	buffers chan []byte
}

func newImage(t *turn, name string, size int) *image {
	t.writeNoise(name, size)
	file, err := os.OpenFile(name, os.O_RDWR|syscall.O_DIRECT, 0)
	t.must(err)
	memory, err := unix.Mmap(-1, 0, queueDepth*pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE) // aligned
	t.must(err)
	t.Cleanup(func() { t.must(unix.Munmap(memory)) })
	im := &image{file: file, pages: size / pageSize, buffers: make(chan []byte, queueDepth)}
	for i := range queueDepth {
		im.buffers <- memory[i*pageSize:][:pageSize]
	}
	return im
}

func (im *image) close(t *turn) { t.must(im.file.Close()) }

// somewhere reads or writes a random page.
func (im *image) somewhere(transfer func([]byte, int64) (int, error)) error {
	page := <-im.buffers
	defer func() { im.buffers <- page }()
	_, err := transfer(page, int64(rand.IntN(im.pages))*pageSize)
	return err
}

func (im *image) read(context.Context, int) error { return im.somewhere(im.file.ReadAt) }

// costs returns the KiB that an open and a transaction move, after the file has been in use.
func (im *image) costs(t *turn) (opening, transaction float64) {
	for range t.size("OVERWRITES", 6000, 500) {
		t.must(im.somewhere(im.file.WriteAt))
	}
	t.must(im.file.Sync())
	opening = t.kibMoved(func() error {
		f, err := os.Open(im.file.Name())
		if err != nil {
			return err
		}
		return f.Close()
	})
	transaction = t.kibMoved(func() error {
		for range 8 {
			if err := im.somewhere(im.file.ReadAt); err != nil {
				return err
			}
		}
		return errors.Join(im.somewhere(im.file.WriteAt), im.file.Sync())
	})
	return opening, transaction
}

// pgbench prints the rates of a database in the current directory, with the programs in $1, the scale $2, and
// $3 seconds for each. Its pages are evicted all the time, so it acts as one that is larger than the page cache.
// PostgreSQL refuses to run as root; in a user namespace it takes itself for nobody.
const pgbench = `
bin=$1
export PGHOST=$(mktemp -d -p /tmp) PGDATA=$PWD/pg PGDATABASE=postgres
pg() { unshare --map-user=65534 --map-group=65534 "$bin/$1" "${@:2}"; }
trap 'touch "$PGHOST/end"; wait; pg pg_ctl -s -m immediate stop; rm -rf "$PGHOST"' EXIT
pg initdb --no-sync
pg pg_ctl -s -t 600 -l "$PGHOST/log" -o "-k $PGHOST -h '' -c shared_buffers=16MB" start
pg pgbench -q -i -s "$2"
pg psql -qc checkpoint
large=$(find pg/base -type f -size +1M)
until [[ -e $PGHOST/end ]]; do
  for file in $large; do dd if="$file" iflag=nocache count=0 status=none; done
  sleep 0.5
done &
pg pgbench -n -c 16 -T "$3" --select-only | sed -n 's/^tps = /reads /p'
pg pgbench -n -c 16 -T "$3" | sed -n 's/^tps = /writes /p'`

func runPostgres(t *turn, dir string) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench") // the pattern is valid
	if len(found) == 0 {
		t.Skip("PostgreSQL is not installed")
	}
	scale, seconds := t.size("PG_SCALE", 100, 2), t.size("PG_SECONDS", 30, 3)
	rates := string(t.shell(dir, pgbench, filepath.Dir(found[0]), strconv.Itoa(scale), strconv.Itoa(seconds)).output)
	t.record("`pgbench`, read-only, 16 clients, per second", field(rates, "reads "), times(1, "MooseFS"))
	t.record("`pgbench` with writes, 16 clients, per second", field(rates, "writes "), times(0.5, "MooseFS"))
}
