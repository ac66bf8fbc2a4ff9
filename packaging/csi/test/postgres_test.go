//go:build linux

package test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// database is a PostgreSQL server in a pod.
type database struct {
	site         *site
	bin, sockets string
	pod          *pod
}

const asNobody = `setpriv --reuid nobody --regid nogroup --clear-groups --pdeathsig keep `

// startDatabase has no second try after a crash, so that none goes unnoticed.
func (s *site) startDatabase(bin, target, name string) *database {
	d := &database{site: s, bin: bin, sockets: filepath.Dir(s.volume) + "/" + name}
	check(s.t, os.Mkdir(d.sockets, 0o700))
	check(s.t, os.Chmod(d.sockets, 0o777))
	d.pod = s.startPod(target, fmt.Sprintf(`echo ready; exec %s %s/postgres -D pg -k %s -h '' -c restart_after_crash=off -c dynamic_shared_memory_type=sysv 2>%[3]s/log`, asNobody, bin, d.sockets))
	s.t.Cleanup(func() {
		if s.t.Failed() {
			log, _ := os.ReadFile(d.sockets + "/log") // it only helps
			s.t.Logf("the log of %s:\n%s", name, log)
		}
	})
	virtual.Eventually(s.t, name+" accepts connections", func() bool { return d.command("pg_isready").Run() == nil })
	return d
}

func (d *database) command(program string, args ...string) *exec.Cmd {
	command := exec.CommandContext(d.site.ctx, d.bin+"/"+program, args...)
	command.Env = []string{"PGHOST=" + d.sockets, "PGUSER=nobody", "PGDATABASE=postgres"}
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return command
}

func (d *database) query(sql string) string {
	d.site.t.Helper()
	said, err := d.command("psql", "-XAtc", sql).CombinedOutput()
	if err != nil {
		d.site.t.Fatalf("%s: %v\n%s", sql, err, said)
	}
	return strings.TrimSpace(string(said))
}

// transfers returns how many are committed, and fails if the accounts do not add up to them.
func (d *database) transfers() int {
	d.site.t.Helper()
	text := d.query(`select count(*), coalesce(sum(amount), 0) = (select sum(balance) from accounts) from history`)
	count, err := strconv.Atoi(strings.TrimSuffix(text, "|t"))
	if err != nil {
		d.site.t.Fatalf("the accounts do not add up: %s", text)
	}
	return count
}

func (d *database) stop() {
	d.site.t.Helper()
	check(d.site.t, d.pod.command.Process.Signal(os.Interrupt))
	d.pod.succeed()
}

// postgreSQL goes on through a restart of the node plugin and a leader kill, and a clone of its snapshot starts.
// Alone waits until no other scenario needs the leader.
func postgreSQL(s *site, alone func()) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench") // the pattern is valid
	if len(found) == 0 {
		s.t.Skip("PostgreSQL is not installed")
	}
	bin := filepath.Dir(found[0])
	s.create("db", 1024*mib, nil)
	k := s.newNode("a")
	v, target := k.mount("db", capability(rwo))
	// Each file costs commits, so the database is made in memory, and arrives without its templates.
	s.run(target, `mount -n -t tmpfs tmpfs /mnt; `+asNobody+`sh -e <<END
`+bin+`/initdb --data-checksums --no-sync --wal-segsize=1 --auth=trust /mnt/pg
printf '%s\n' 'update pg_database set datistemplate = false' 'drop database template0' 'drop database template1' | `+bin+`/postgres --single -D /mnt/pg postgres
cp -r /mnt/pg pg
END`)
	db := s.startDatabase(bin, target, "db")
	db.query(`create table accounts as select n as id, 0 as balance from generate_series(1, 1000) n;
		alter table accounts add primary key (id); create table history (amount int)`)

	load := db.command("pgbench", "--no-vacuum", "--rate=10", "--time=3600", "--file=-")
	load.Stdin = strings.NewReader(`\set id random(1, 1000)
		\set amount random(1, 100)
		begin; update accounts set balance = balance + :amount where id = :id; insert into history values (:amount); commit;`)
	check(s.t, load.Start()) // its one connection ends with the first error
	stopLoad := func() {
		_ = load.Process.Kill() // it may have ended
		_ = load.Wait()
	}
	defer stopLoad()
	goesOn := func(after string) {
		s.t.Helper()
		before := db.transfers()
		virtual.Eventually(s.t, "transactions go on "+after, func() bool { return db.transfers() > before+10 })
	}
	goesOn("at first")
	k.plugin.restart()
	goesOn("after the restart of the node plugin")
	db.query("checkpoint")
	goesOn("after a checkpoint")

	committed := db.transfers()
	s.snapshot("snap", "db")
	goesOn("after the snapshot")
	all := db.transfers()
	s.create("clone", 0, fromSnapshot("snap"))
	clone, cloneTarget := s.newNode("b").mount("clone", capability(rwo))
	copied := s.startDatabase(bin, cloneTarget, "clone")
	if got := copied.transfers(); got < committed || got >= all {
		s.t.Errorf("the clone has %d transactions; want those of the snapshot, at least %d of %d", got, committed, all)
	}
	copied.query("insert into history values (0)")
	copied.stop()
	clone.unmount()

	alone()
	s.bed.Kill(s.bed.Leader())
	goesOn("without the leader")
	stopLoad()
	db.stop()
	s.run(target, asNobody+bin+`/pg_checksums --check pg`)
	v.unmount()
}
