package synctest

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// postgres runs the programs of PostgreSQL, which refuse to run as root.
type postgres struct {
	bin, dir string
	user     *syscall.Credential // nil for that of the test
}

func newPostgres(t *testing.T) *postgres {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if inPath, err := exec.LookPath("initdb"); err == nil {
		found = append(found, inPath)
	}
	if len(found) == 0 {
		lacking(t, "PostgreSQL")
	}
	dir, err := os.MkdirTemp("", "postgres") // the parent of t.TempDir is closed to other users
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	p := &postgres{bin: filepath.Dir(found[0]), dir: dir}
	if os.Geteuid() == 0 {
		p.user = &syscall.Credential{Uid: 65534, Gid: 65534}
	}
	return p
}

func (p *postgres) run(t *testing.T, input, program string, args ...string) string {
	t.Helper()
	if p.user != nil { // sync does not keep owners
		must(t, filepath.WalkDir(p.dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return os.Lchown(name, int(p.user.Uid), int(p.user.Gid))
		}))
	}
	command := exec.CommandContext(t.Context(), filepath.Join(p.bin, program), args...)
	command.Dir, command.Stdin, command.SysProcAttr = p.dir, strings.NewReader(input), &syscall.SysProcAttr{Credential: p.user}
	return mustRun(t, command)
}

// sql starts the server in single-user mode, which needs no socket, and shuts it down again.
func (p *postgres) sql(t *testing.T, data, statements string) string {
	t.Helper()
	return p.run(t, statements, "postgres", "--single", "-F", "-c", "exit_on_error=on", "-D", data, "postgres")
}

// The control file and other state files of PostgreSQL end in their own CRC-32C and never change
// their size.
func TestPostgreSQLStartsFromTheCopy(t *testing.T) {
	p := newPostgres(t)
	startCluster(t)
	live, restored := p.dir+"/live", p.dir+"/restored"
	p.run(t, "", "initdb", "--no-sync", "--no-locale", "--wal-segsize=1", "--data-checksums", "-D", live)
	p.sql(t, live, "create table log (n int, note text);\ninsert into log values (1, 'first');\ncreate table dropped as select 1;\n")
	mustDFS(t, "sync", "--delete", live, "dfs:/db")
	mustDFS(t, "sync", "--delete", "dfs:/db", restored)
	p.sql(t, live, "insert into log select n, 'row ' || n from generate_series(2, 30000) n;\ndrop table dropped;\ncheckpoint;\ninsert into log values (30001, 'the last');\n")
	mustDFS(t, "sync", "--delete", live, "dfs:/db")
	mustDFS(t, "sync", "--delete", "dfs:/db", restored)
	mustDFS(t, "check", live, "dfs:/db")
	if got := p.sql(t, restored, "select note || ' of ' || (select count(*) from log) from log order by n desc limit 1;\n"); !strings.Contains(got, `"the last of 30001"`) {
		t.Errorf("the restored database lacks the last row:\n%s", got)
	}
}
