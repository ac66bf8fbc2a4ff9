//go:build linux

package bench

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// series are sources that are stored one after the other.
type series struct {
	title, policy string
	sources       []string
}

// makeDumps writes dump1 to dump7 of pgbench's tables at the scale $1, with changes in between.
const makeDumps = `
bin=$(compgen -G "/usr/lib/postgresql/*/bin" | tail -n 1)
home=$(mktemp -d -p /tmp)
chmod 777 "$home"
as=()
if ((EUID == 0)); then as=(runuser -u postgres --); fi
pg() { (cd / && PGHOST=$home "${as[@]}" "$bin/$1" "${@:2}"); }
trap 'pg pg_ctl -s -D "$home/data" -m immediate stop; rm -rf "$home"' EXIT
pg initdb -D "$home/data" --no-sync
pg pg_ctl -s -D "$home/data" -l "$home/log" -o "-k $home -h '' -F" start
pg pgbench -q -i -s "$1" postgres
for night in 1 2 3 4 5 6 7; do
  pg pg_dump postgres >"dump$night"
  pg pgbench -n -t 20 postgres
done`

func makeSeries(t *turn) []series {
	dir := t.TempDir()
	write := func(name string, parts ...[]byte) string {
		t.must(os.WriteFile(filepath.Join(dir, name), slices.Concat(parts...), 0o644))
		return filepath.Join(dir, name)
	}
	random := noise(t.size("MIB", 256, 16) * mib)
	whole, part := write("random", random), random[:len(random)/4]
	third := len(part) / 3
	source := filepath.Join(strings.TrimSpace(string(t.run(t.command("go", "env", "GOROOT")).output)), "src")
	if *quick {
		source = filepath.Join(source, "net")
	}
	source, err := filepath.EvalSymlinks(source)
	t.must(err)
	releases := []string{os.Getenv("OLD_TAR"), os.Getenv("NEW_TAR")}
	if slices.Contains(releases, "") {
		t.shell("../..", `git archive d605056 >"$1/old.tar"; git archive HEAD >"$1/new.tar"`, dir)
		releases = []string{dir + "/old.tar", dir + "/new.tar"}
	}
	const both = "--compression zstd --dedup on"
	all := []series{
		{"Go's source tree, compressed", "--compression zstd", []string{source}},
		{"two releases of a program as tar files, both", both, releases},
		{"random data, plain", "--compression off", []string{whole}},
		{"random data, compressed", "--compression zstd", []string{whole}},
		{"the same twice, deduplicated", "--dedup on", []string{whole, whole}},
		{"a file, and again with two insertions, deduplicated", "--dedup on", []string{
			write("part", part), write("edited", part[:third], []byte("one"), part[third:2*third], []byte("two"), part[2*third:]),
		}},
	}
	if _, err := os.Stat("/usr/lib/postgresql"); err != nil {
		t.Log("PostgreSQL is not installed, so there are no dumps")
		return all
	}
	t.shell(dir, makeDumps, strconv.Itoa(t.size("SCALE", 5, 1)))
	dumps, err := filepath.Glob(dir + "/dump?")
	t.must(err)
	return append(all, series{"seven `pg_dump`s, both", both, dumps})
}

// measure records the time for all sources, and the bytes that stored then returns.
func (s series) measure(t *turn, store func(i int, source string), stored func() float64) {
	size := t.shell(".", `find "$@" -type f -exec cat {} + | wc -c`, s.sources...) // and they are in the page cache
	title := fmt.Sprintf("%s (%.0f MiB)", s.title, field("\n"+string(size.output), "")/mib)
	began := time.Now()
	for i, source := range s.sources {
		store(i, source)
	}
	t.record(title+": s", time.Since(began).Seconds(), lessIsBetter)
	t.record(title+": MiB stored", stored()/mib, lessIsBetter)
}

// reduceOurs records the size of one replica, and the time for all three.
func reduceOurs(t *turn) {
	all, c := makeSeries(t), t.servers(3)
	for n, s := range all {
		dir := fmt.Sprint("/", n)
		t.run(c.dfs("mkdir", dir))
		t.run(c.dfs(append([]string{"policy", "set", dir}, strings.Fields(s.policy)...)...))
		s.measure(t, func(i int, source string) { t.run(c.dfs("put", "-r", source, fmt.Sprint(dir, "/", i))) }, func() float64 {
			var policy struct {
				Stored      float64 `json:"stored_bytes"`
				Replication float64
			}
			t.must(json.Unmarshal(t.run(c.dfs("--json", "policy", "show", dir)).output, &policy))
			return policy.Stored / policy.Replication
		})
	}
}

func reduceRestic(t *turn) {
	t.need("restic")
	for _, s := range makeSeries(t) {
		repository := t.TempDir()
		const restic = `RESTIC_PASSWORD=bench restic --quiet --no-cache --repo . "$@"`
		t.shell(repository, restic, "init")
		s.measure(t, func(_ int, source string) { t.shell(repository, restic, "backup", source) }, func() float64 {
			return field("\n"+string(t.shell(repository, "du -sb").output), "")
		})
	}
}
