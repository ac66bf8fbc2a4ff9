//go:build linux

package protocols

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

func skipUnlessPrograms(t *testing.T) {
	if !*programsFlag {
		t.Skip("'make suite NAME=mount-programs' runs this")
	}
}

// openMount is a mount that other users can reach.
func (s *site) openMount(flags ...string) *mount {
	m := s.mount(append(flags, "--allow-other")...)
	check(s.t, os.Chmod(filepath.Dir(m.dir), 0o755))
	return m
}

// built finds a program in a checkout. Without a checkout, it skips the test.
func built(t *testing.T, checkout, program string) string {
	if checkout == "" {
		t.Skip("'make suite NAME=mount-suites' runs this, with a checkout")
	}
	found, err := bash(t, "/", `find "$1" -type f -executable -name "$2" -print -quit`, checkout, program)
	if check(t, err); found == "" {
		t.Fatalf("%s has no program %s; build it there first", checkout, program)
	}
	return strings.TrimSpace(found)
}

// TestPjdfstest wants 99 % of its tests to pass.
func TestPjdfstest(t *testing.T) {
	build := filepath.Dir(built(t, *pjdfstestFlag, "pjdfstest"))
	need(t, "prove")
	m := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3}).openMount(fmt.Sprint("--delegations=", *delegationsFlag))
	output, _ := bash(t, m.dir, `prove -j 8 -r "$1/tests"`, build) // it fails with any test
	_, summary, _ := strings.Cut(output, "Test Summary Report")
	total := regexp.MustCompile(`Files=\d+, Tests=(\d+)`).FindStringSubmatch(output)
	if total == nil {
		t.Fatal(output)
	}
	all, _ := strconv.Atoi(total[1])
	failed := 0
	for _, count := range regexp.MustCompile(`Failed: (\d+)\)`).FindAllStringSubmatch(summary, -1) {
		n, _ := strconv.Atoi(count[1])
		failed += n
	}
	if t.Logf("%d of %d pass%s", all-failed, all, summary); failed*100 > all || strings.Contains(summary, "Parse errors") {
		t.Fail()
	}
}

// TestFsx runs fsx on one mount, and across two: there it often opens its file again, through a
// symbolic link that points to each mount by turns. The fsx of xfstests also uses asynchronous direct I/O.
func TestFsx(t *testing.T) {
	fsx, work := built(t, *fsxFlag, "fsx"), t.TempDir()
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	mounts, operations := []*mount{site.mount("--commit-interval", "100ms"), site.mount()}, strconv.Itoa(*fsxOperationsFlag)
	sizeFlag := "-l"
	usage, _ := bash(t, work, `"$1"`, fsx)  // it fails without a file
	if strings.Contains(usage, "-F flen") { // Apple's line of fsx
		sizeFlag = "-F"
	}
	point := func(name string, m *mount) error {
		return errors.Join(os.Symlink(m.dir+"/"+name, work+"/next"), os.Rename(work+"/next", work+"/"+name))
	}
	seed := strconv.Itoa(1 + faults.Random(t).IntN(1<<30))
	run := func(name string, flags ...string) error {
		_, err := bash(t, work, `"${@:4}" "$1"; cmp "$2/$1" "$3/$1"`,
			append([]string{name, mounts[0].dir, mounts[1].dir, fsx, "-q", "-S", seed, "-N", operations, sizeFlag, "9000000"}, flags...)...)
		return err
	}
	check(t, errors.Join(point("one", mounts[0]), point("two", mounts[0]), point("direct", mounts[0])))
	var ended atomic.Bool
	site.whileKilling(0, nil,
		func() error { return run("one") },
		func() error {
			if !strings.Contains(usage, "-A: Use the AIO") {
				t.Log("this fsx has no asynchronous I/O")
				return nil
			}
			// Operations of up to 3 MiB are split by the kernel.
			return run("direct", "-A", "-Z", "-R", "-W", "-r", "4096", "-w", "4096", "-o", "3145728", "-N", strconv.Itoa(*fsxOperationsFlag/10))
		},
		func() error { defer ended.Store(true); return run("two", "-c", "5") },
		func() (err error) {
			for i := 0; err == nil && !ended.Load(); i++ {
				time.Sleep(5 * time.Millisecond)
				err = point("two", mounts[i%2])
			}
			return err
		})
	metrics, err := admin.New(site.Client()).Metrics(t.Context(), site.URL(site.Leader()))
	compacted := regexp.MustCompile(`(?m)^dfs_namenode_compacted_bytes_total [1-9].*`).FindString(metrics)
	if check(t, err); compacted == "" {
		t.Error("nothing was compacted meanwhile")
	}
	t.Log(compacted)
}

// ticks is the progress of programs that report none.
func ticks() int64 { return time.Now().Unix() / 2 }

func TestProgramGitAndGo(t *testing.T) {
	skipUnlessPrograms(t)
	need(t, "git", "go")
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 4})
	project, err := filepath.Abs("../..")
	one, two := site.mount("--writeback"), site.mount()
	check(t, err)
	site.whileKilling(4, ticks, func() error {
		_, err := bash(t, one.dir, `git clone -q --depth 1 "file://$1" clone && cd clone && go build -buildvcs=false -o ../dfs ./cmd/client && sync ..`, project)
		return err
	})
	changed, err := bash(t, two.dir, `./dfs version >/dev/null && cd clone && git fsck --no-progress && git status --porcelain`)
	if check(t, err); changed != "" {
		t.Errorf("the other mount sees %s", changed)
	}
}

func TestProgramSQLite(t *testing.T) { sqliteAcrossMounts(t) }

func TestProgramSQLiteWithDelegations(t *testing.T) { sqliteAcrossMounts(t, "--writeback") }

func sqliteAcrossMounts(t *testing.T, flags ...string) {
	skipUnlessPrograms(t)
	need(t, "sqlite3")
	const rows = 60
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 4})
	mounts := []*mount{site.mount(flags...), site.mount(flags...)}
	query := func(m *mount, sql string) (string, error) {
		return bash(t, m.dir, `sqlite3 -cmd '.timeout 120000' db "$1"`, sql)
	}
	_, err := query(mounts[0], "create table t (id integer primary key, filler blob)")
	check(t, err)
	var acknowledged atomic.Int64
	var workers []func() error
	for i, m := range mounts {
		workers = append(workers, func() error {
			for row := range rows {
				if _, err := query(m, fmt.Sprintf("insert into t values (%d, randomblob(3000))", 2*row+i)); err != nil {
					return err
				}
				acknowledged.Add(1)
			}
			return nil
		})
	}
	site.whileKilling(4, acknowledged.Load, workers...)
	got, err := query(mounts[1], "pragma integrity_check; select count(*) from t")
	if check(t, err); got != fmt.Sprintf("ok\n%d\n", acknowledged.Load()) {
		t.Errorf("%d rows were acknowledged, and the database says %q", acknowledged.Load(), got)
	}
}

// TestProgramPostgreSQL runs pgbench while nodes are killed, then kills the mount under it.
func TestProgramPostgreSQL(t *testing.T) {
	skipUnlessPrograms(t)
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench")
	if len(found) == 0 {
		t.Skip("PostgreSQL is not installed")
	}
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 4})
	m, sockets, bin := site.openMount(), t.TempDir(), filepath.Dir(found[0])
	const asNobody = `setpriv --reuid nobody --regid nogroup --clear-groups `
	pg := func(command string) (string, error) {
		return bash(t, sockets, `export PGHOST=$PWD PGDATABASE=postgres PGDATA=$1/pg; `+asNobody+`"$2"/`+command, m.dir, bin)
	}
	start := func() *exec.Cmd {
		server := exec.CommandContext(t.Context(), "bash", "-c", `exec `+asNobody+`"$0/postgres" -D "$1/pg" -k "$2" -h '' -c restart_after_crash=off 2>>"$2/log"`, bin, m.dir, sockets)
		server.Dir, server.Cancel = sockets, func() error { return server.Process.Signal(os.Interrupt) }
		check(t, server.Start())
		// After a crash it opens and syncs each of its files, which on a busy machine takes minutes.
		_, err := bash(t, sockets, `until "$1/pg_isready" -q -h "$PWD"; do ((SECONDS < 900)) || { cat log; exit 1; }; sleep 1; done`, bin)
		check(t, err)
		return server
	}
	_, err := bash(t, m.dir, `install -d -o nobody -m 700 pg; chmod 777 "$1"`, sockets)
	_, other := pg("initdb --data-checksums")
	check(t, errors.Join(err, other))
	server := start()
	_, err = pg("pgbench -i -q")
	check(t, err)
	site.whileKilling(2, ticks, func() error { _, err := pg("pgbench -c 2 -T 15"); return err })

	count := func() int {
		text, _ := pg("psql -Atc 'select count(*) from pgbench_history'")
		n, _ := strconv.Atoi(strings.TrimSpace(text))
		return n
	}
	before, ended := count(), make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = pg("pgbench -n -c 2 -T 600") // it ends with the server
	}()
	acknowledged := 0
	site.WaitUntil("more is committed", func() bool { acknowledged = count(); return acknowledged > before+20 })
	m.kill()
	<-ended
	_ = server.Process.Signal(os.Interrupt) // it has ended, or is about to
	_ = server.Wait()
	m.start()
	server = start()
	const balanced = `select (select sum(abalance) from pgbench_accounts) = (select sum(delta) from pgbench_history)`
	verdict, err := pg("psql -Atc '" + balanced + "'")
	if check(t, err); verdict != "t\n" || count() < acknowledged {
		t.Errorf("after the recovery the balances agree: %q, with %d of %d transactions", verdict, count(), acknowledged)
	}
	_, err = pg("pg_ctl stop -m fast")
	_, other = pg("pg_checksums --check")
	check(t, errors.Join(err, server.Wait(), other))
}
