package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// dataFile has the meta-dir and the data directory. From level 3 on it also has the secret of
// that cluster, which was made for it alone.
const dataFile = "data.tar.gz"

// The same files are written below two directories: the first is in a Raft snapshot, and the
// second only in the log. What is written for a level never changes, since it is recorded.
var halves = []string{"/in-snapshot", "/in-log"}

// files have packed chunks, chunk files, and no chunk.
var files = map[string]string{
	"empty":        "",
	"small":        "a few bytes\n",
	"sub/größe 日本": lines(300),
	"sub/large":    lines(5000),
}

// lines returns count numbered lines of 65 bytes.
func lines(count int) string {
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "%064d\n", i)
	}
	return text.String()
}

func levelOf(t *testing.T, version string) uint64 {
	for level := fsm.MaxLevel; level >= fsm.MinLevel; level-- {
		if first := fsm.FirstVersionOf(level); first[:strings.LastIndexByte(first, '.')+1] == version[:strings.LastIndexByte(version, '.')+1] {
			return level
		}
	}
	t.Fatalf("no level came with version %s", version)
	return 0
}

// writeData runs a cluster of the binary at its highest level, and returns its directories.
func writeData(t *testing.T, version string) []byte {
	level, dir := levelOf(t, version), t.TempDir()
	if level >= fsm.AccessLevel {
		offline := cluster{t: t, dir: dir, env: []string{"DFS_SECRET_FILE=secret"}}
		offline.save("secret", offline.dfs("secret", "new"))
		offline.save("join", offline.dfs("secret", "join"))
	}
	c := start(t, dir)
	if level > fsm.MinLevel {
		c.waitFor("", "admin", "upgrade", "finalize")
	}
	c.writeHalves(level)
	c.kill()
	return pack(t, dir)
}

func pack(t *testing.T, dir string) []byte {
	return []byte(output(t, exec.Command("tar", "-cz", "--sparse", "--owner=0", "--group=0", "-C", dir, ".")))
}

func (c *cluster) save(name, content string) {
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) writeHalves(level uint64) {
	c.writeHalf(halves[0], level)
	c.dfs("admin", "snapshot")
	c.writeHalf(halves[1], level)
}

func (c *cluster) writeHalf(half string, level uint64) {
	c.writeFiles(half, level)
	if level >= fsm.AccessLevel {
		c.save(half[1:]+".key", c.dfs("admin", "key", "new", half[1:], "--grant", "read:"+half))
	}
}

func (c *cluster) writeFiles(dir string, level uint64) {
	c.dfs("mkdir", "-p", dir+"/sub", dir+"/hollow")
	c.pipe("replaced", "upload", "--replication", "1", "-", dir+"/small")
	for name, content := range files {
		c.pipe(content, "upload", "-f", "--replication", "1", "--chunk-size", "128KiB", "-", dir+"/"+name)
	}
	c.pipe("moved", "upload", "--replication", "1", "-", dir+"/before")
	c.dfs("mv", dir+"/before", dir+"/after")
	c.pipe("deleted", "upload", "--replication", "1", "-", dir+"/deleted")
	c.dfs("rm", dir+"/deleted")
	if level < fsm.NamespaceLevel {
		return
	}
	c.dfs("cp", dir+"/small", dir+"/sub/log")
	c.dfs("snapshot", "create", dir+"/sub", "monday")
	c.pipe("and more\n", "append", "-", dir+"/sub/log")
	c.dfs("ln", "-s", "sub/large", dir+"/link")
	c.dfs("attr", "set", dir+"/small", "color", "green")
	c.dfs("quota", "set", dir, "--files", "4321")
	if level < fsm.PolicyLevel {
		return
	}
	c.dfs("cp", dir+"/sub/large", dir+"/sub/sparse")
	c.dfs("truncate", "+1000000", dir+"/sub/sparse")
	c.dfs("ln", dir+"/sub/sparse", dir+"/sub/hard")
	c.dfs("mkdir", dir+"/bucket")
	c.dfs("policy", "set", dir+"/bucket", "--compression", "zstd", "--dedup", "on")
	c.dfs("versions", "enable", dir+"/bucket")
	for _, content := range []string{lines(4000), lines(4000), lines(3000)} {
		c.pipe(content, "upload", "-f", "--replication", "1", "-", dir+"/bucket/object")
	}
}

// unchanging are the flags of a NameNode that finalizes nothing by itself, and keeps the trash of a
// sample, which only gets older.
var unchanging = []string{"-finalize-after", "0", "-trash-expiry", "876000h"}

// levelAtStart is the level of a sample that has been started, and not finalized.
func levelAtStart(written uint64) uint64 { return max(written, dfs.FloorLevel) }

// TestData opens what each release wrote, and again after a kill, and after finalizing the upgrade.
func TestData(t *testing.T) {
	forEachRelease(t, dataFile, func(t *testing.T, version, file string) {
		level, dir := levelOf(t, version), unpack(t, file)
		c := start(t, dir, unchanging...)
		c.check(level, levelAtStart(level))

		c.restart()
		c.check(level, levelAtStart(level))
		c.dfs("admin", "upgrade", "finalize")
		c.pipe(lines(2000), "upload", "--replication", "1", "-", "/new")
		c.dfs("admin", "snapshot")

		c.restart()
		c.check(level, fsm.MaxLevel)
		c.wantFile("/new", lines(2000))
		if level >= fsm.NamespaceLevel {
			c.restoreTrash()
		}
		if level >= fsm.PolicyLevel {
			for _, half := range halves {
				c.dfs("versions", "restore", half+"/bucket/object")
				c.wantFile(half+"/bucket/object", lines(4000))
			}
		}
	})
}

func (c *cluster) restoreTrash() {
	for _, half := range halves {
		c.dfs("trash", "restore", half+"/deleted")
		c.wantFile(half+"/deleted", "deleted")
	}
}

func (c *cluster) wantLevel(level uint64) {
	c.t.Helper()
	var upgrade struct{ Level uint64 }
	status, _ := c.command("admin", "upgrade", "status", "--json").Output() // exits 1 while there is a level to finalize
	if err := json.Unmarshal(status, &upgrade); err != nil || upgrade.Level != level {
		c.t.Fatalf("%s, %v; want level %d", status, err, level)
	}
}

// check reads all that was written at a level, from a cluster that is now at another.
func (c *cluster) check(written, now uint64) {
	c.wantLevel(now)
	c.waitFor("", "fsck")
	for _, half := range halves {
		c.checkFiles(half, written)
		names := "after empty hollow small sub"
		if written >= fsm.NamespaceLevel {
			names = "after empty hollow link small sub"
			c.wantFile(half+"/sub/.snapshot/monday/log", files["small"])
		}
		if written >= fsm.PolicyLevel {
			names = "after bucket empty hollow link small sub"
		}
		if got := strings.Join(strings.Fields(strings.ReplaceAll(c.dfs("ls", half), "/", "")), " "); got != names {
			c.t.Errorf("%s holds %q; want %q", half, got, names)
		}
		if written >= fsm.AccessLevel {
			user := *c
			user.env = append(c.env[:2:2], "DFS_KEY_FILE="+half[1:]+".key")
			user.wantFile(half+"/small", files["small"])
			if out, err := user.command("-v", "mkdir", half+"/more").CombinedOutput(); err == nil || !strings.Contains(string(out), "forbidden") {
				c.t.Errorf("a key that may only read %s: %v: %s", half, err, out)
			}
		}
	}
}

// checkFiles reads all of writeFiles that an off-site restore point holds, too.
func (c *cluster) checkFiles(dir string, written uint64) {
	for name, content := range files {
		c.wantFile(dir+"/"+name, content)
	}
	c.wantFile(dir+"/after", "moved")
	if written >= fsm.NamespaceLevel {
		c.wantFile(dir+"/sub/log", files["small"]+"and more\n")
		c.wantFile(dir+"/link", files["sub/large"])
		c.wantOutput("green", "attr", "get", dir+"/small", "color")
		c.wantOutput("4321", "quota", "show", "--json", dir)
	}
	if written >= fsm.PolicyLevel {
		c.wantFile(dir+"/sub/hard", files["sub/large"]+strings.Repeat("\x00", 1000000))
		c.wantFile(dir+"/bucket/object", lines(3000))
		c.wantOutput("zstd", "policy", "show", dir+"/bucket")
	}
}

func (c *cluster) wantFile(path, content string) {
	c.t.Helper()
	if got := c.dfs("cat", path); got != content {
		c.t.Errorf("%s has %d bytes, %.40q; want %d, %.40q", path, len(got), got, len(content), content)
	}
}

func (c *cluster) wantOutput(want string, args ...string) {
	c.t.Helper()
	if got := c.dfs(args...); !strings.Contains(got, want) {
		c.t.Errorf("dfs %s prints %q; want %q in it", args, got, want)
	}
}
