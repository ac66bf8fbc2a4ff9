//go:build linux

package bench

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	nsbackup "github.com/dfs-go/dfs-go/namenode/backup"
)

// withPostgres starts a database in the current directory, with the programs in $1, and kills it at
// the end of the script. See pgbench for the user namespace.
const withPostgres = `
bin=$1
export PGHOST=$(mktemp -d -p /tmp) PGDATA=$PWD/pg PGDATABASE=postgres
pg() { unshare --map-user=65534 --map-group=65534 "$bin/$1" "${@:2}"; }
trap 'pg pg_ctl -s -m immediate stop; rm -rf "$PGHOST"' EXIT
[[ -d pg ]] || pg initdb >/dev/null
rm -f pg/postmaster.pid
pg pg_ctl -s -t 600 -l "$PGHOST/log" -o "-k $PGHOST -h ''" start
`

// loadWithMiddle runs pgbench for $2 seconds, at up to $4 transactions a second. Halfway, it writes the number of
// transactions so far to the file $3.
const loadWithMiddle = `
pg pgbench -n -c 16 -T "$2" -R "$4" | sed -n 's/^tps = /\nwrites /p' &
sleep $(($2 / 2))
pg psql -Atc 'select count(*) from pgbench_history' >"$3.tmp"
mv "$3.tmp" "$3"
wait $!`

// checkBalances prints the number of transactions, if each of them is in all tables or in none.
const checkBalances = `
pg psql -Atc "select count(*) from pgbench_history having coalesce(sum(delta), 0) = all (values
  ((select sum(abalance) from pgbench_accounts)), ((select sum(bbalance) from pgbench_branches)))"`

// holdBackForADatabase takes a namespace backup in the middle of a pgbench run, and restores it afterwards.
func holdBackForADatabase(t *turn) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench") // the pattern is valid
	if len(found) == 0 {
		t.Skip("PostgreSQL is not installed")
	}
	programs := filepath.Dir(found[0])
	scale := t.size("PG_SCALE", 20, 1)
	seconds := t.size("PG_SECONDS", 1200, 40)
	rate := t.size("PG_RATE", 100, 100)
	c := t.servers(3)
	dir, unmount := c.Mount(c.key)
	t.shell(dir, withPostgres+`pg pgbench -q -i -s "$2"; pg psql -qc checkpoint`, programs, strconv.Itoa(scale))

	middle := c.Path("middle")
	load := t.command("bash", "-euo", "pipefail", "-c", withPostgres+loadWithMiddle, "bash", programs, strconv.Itoa(seconds), middle, strconv.Itoa(rate))
	load.Dir = dir
	var printed cost
	ended := make(chan error, 1)
	go func() {
		var err error
		printed, err = costOf(load)
		ended <- err
	}()
	counted, err := os.ReadFile(middle)
	for ; err != nil; counted, err = os.ReadFile(middle) {
		select {
		case failure := <-ended:
			t.Fatalf("pgbench has ended before the backup: %v", failure)
		case <-time.After(poll):
		}
	}
	committed, err := strconv.Atoi(strings.TrimSpace(string(counted)))
	t.must(err)
	backup := c.Path("middle.dfsbackup")
	t.run(c.dfs("admin", "backup", backup))
	operator := admin.New(c.Client())
	status, err := operator.Status(t.Context())
	t.must(err)
	size := float64(status.Totals.Bytes)
	t.must(<-ended)
	t.record("`pgbench` with writes, 16 clients, per second", field(string(printed.output), "writes "))
	t.record("size of the database at the backup, MiB", size/mib)
	named := namedBytes(t, backup)
	t.record("its chunks, with overwritten bytes that await compaction, MiB", named/mib)

	time.Sleep(2 * time.Minute) // for the garbage that is not held back to go
	status, err = operator.Status(t.Context())
	t.must(err)
	held := float64(status.Capacity.HeldBack) / float64(status.Capacity.Replication)
	t.record("held back at the end, for each replica, MiB", held/mib)
	t.record("that, over the size of the database", held/size, atMost(1))
	t.record("that, over the size of its chunks", held/named, atMost(1))

	unmount()
	first := c.Leader()
	c.Kill()
	for _, id := range c.Servers() {
		t.must(os.RemoveAll(c.MetaDir(id)))
	}
	t.run(c.Command("namenode", "restore", "-id", first, "-meta-dir", c.MetaDir(first), backup))
	c.Start(c.Servers()...)
	c.WaitReady()
	dir, _ = c.Mount(c.key)
	count, err := strconv.Atoi(strings.TrimSpace(string(t.shell(dir, withPostgres+checkBalances, programs).output)))
	if err != nil || count < max(1, committed) {
		t.Fatalf("the restored database has %d of %d transactions, or its balances differ: %v", count, committed, err)
	}
	t.record("transactions in the restored database", float64(count))
}

// namedBytes returns the size of the chunks that the files in a namespace backup refer to.
func namedBytes(t *turn, path string) (bytes float64) {
	file, err := os.Open(path)
	t.must(err)
	defer file.Close()
	_, state, err := nsbackup.Read(file)
	t.must(err)
	counted := make(map[dfs.ChunkID]bool)
	state.WalkDistinct(func(f *fsm.File) bool {
		for _, chunk := range f.Contents {
			if !counted[chunk.ID] {
				counted[chunk.ID] = true
				bytes += float64(chunk.Size)
			}
		}
		return true
	})
	return bytes
}
