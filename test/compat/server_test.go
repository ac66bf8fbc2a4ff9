package compat

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// serverFile has the directory of a server, and the off-site archives that were made of it. Its
// secret and its encryption key were made for it alone.
const serverFile = "server.tar.gz"

// archives has the arguments that open each off-site archive.
var archives = map[string][]string{
	"plain":     {"./plain"},
	"encrypted": {"./encrypted", "--encryption-key", "offsite.key"},
}

// serverSettings make a server quick, and patient with a busy machine. It finalizes nothing by itself.
var serverSettings = []string{
	"DFS_NAMENODE_HEARTBEAT=200ms", "DFS_NAMENODE_SUSPECT_AFTER=20s", "DFS_NAMENODE_DOWN_AFTER=1m", "DFS_NAMENODE_FINALIZE_AFTER=0",
	"DFS_DATANODE_HEARTBEAT=200ms", "DFS_DATANODE_RESERVE=1MiB",
}

// startServer starts the server in dir/name on new ports, and waits until its DataNode is up.
func startServer(t *testing.T, dir, name string, flags ...string) *cluster {
	t.Helper()
	addr, dataAddr := port.Addr(t), port.Addr(t)
	c := &cluster{t: t, dir: dir, nameNode: "https://" + addr}
	c.env = []string{"HOME=" + t.TempDir(), "DFS_NAMENODES=" + c.nameNode, "DFS_SECRET_FILE=" + name + "/secret"}
	settings := []string{
		"DFS_NAMENODE_ADDR=" + addr, "DFS_NAMENODE_RAFT_ADDR=" + port.Addr(t), "DFS_DATANODE_ADDR=" + dataAddr, "DFS_GATEWAY_S3=" + port.Addr(t),
		"DFS_NAMENODE_TRASH_EXPIRY=876000h",
	}
	c.launch(append(settings, serverSettings...), append([]string{"server", "--dir", name}, flags...))
	c.waitFor(dataAddr, "nodes")
	return c
}

// foundServer starts a new server at the highest level of the binary.
func foundServer(t *testing.T, dir, name string) *cluster {
	t.Helper()
	c := startServer(t, dir, name, "--init", "--id", name, "--advertise", "127.0.0.1")
	c.waitFor("", "admin", "upgrade", "finalize")
	c.waitFor("data", "ls", "/s3")
	return c
}

// writeServer runs a server of the binary, and returns its directory and its archives.
func writeServer(t *testing.T, version string) []byte {
	dir := t.TempDir()
	c := foundServer(t, dir, "server")
	c.writeHalves(levelOf(t, version))
	c.dfs("offsite", "keygen", "offsite.key")
	for _, archive := range archives {
		c.dfs(append([]string{"offsite", "run", "/"}, archive...)...)
	}
	c.kill()
	return pack(t, dir)
}

// forEachServer runs check in a copy of what each release with servers wrote.
func forEachServer(t *testing.T, check func(t *testing.T, level uint64, dir string)) {
	forEachRelease(t, serverFile, func(t *testing.T, version, file string) {
		check(t, levelOf(t, version), unpack(t, file))
	})
}

// TestServerDirectory starts the server that each release wrote, upgrades it, and adds to its archives.
func TestServerDirectory(t *testing.T) {
	forEachServer(t, func(t *testing.T, level uint64, dir string) {
		key := adminKey(t, filepath.Join(dir, "server", "env"))
		c := startServer(t, dir, "server")
		c.check(level, levelAtStart(level))

		c.restart()
		c.check(level, levelAtStart(level))
		c.dfs("admin", "upgrade", "finalize")
		c.pipe(lines(2000), "upload", "--replication", "1", "-", "/new")

		c.restart()
		c.check(level, fsm.MaxLevel)
		admin := *c
		admin.env = append(c.env[:2:2], "DFS_KEY="+key)
		admin.wantFile("/new", lines(2000))
		for name, archive := range archives {
			c.dfs(append([]string{"offsite", "run", "/"}, archive...)...)
			c.dfs(append([]string{"offsite", "verify", "--read-data"}, archive...)...)
			if points := c.dfs(append([]string{"offsite", "ls", "--json"}, archive...)...); strings.Count(points, `"id"`) != 2 {
				t.Errorf("the %s archive lists %s; want the release's point and a new one", name, points)
			}
		}
	})
}

// adminKey returns the key in the env file of a server.
func adminKey(t *testing.T, file string) string {
	read := exec.Command("sh", "-c", `. "$0" && printf %s "$DFS_KEY"`, file)
	read.Env = []string{"PATH=" + os.Getenv("PATH")}
	return output(t, read)
}

// TestOffsiteArchives restores the archives that each release wrote into a new cluster.
func TestOffsiteArchives(t *testing.T) {
	forEachServer(t, func(t *testing.T, level uint64, dir string) {
		c := foundServer(t, dir, "successor")
		for name, archive := range archives {
			c.dfs(append([]string{"offsite", "verify", "--read-data"}, archive...)...)
			c.dfs(append([]string{"offsite", "restore", archive[0], "dfs:/" + name}, archive[1:]...)...)
			for _, half := range halves {
				c.checkFiles("/"+name+half, level)
				c.wantOutput("hollow", "ls", "/"+name+half)
			}
		}
	})
}
