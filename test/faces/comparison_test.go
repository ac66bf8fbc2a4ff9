//go:build linux

package faces

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/internal/testbed/faults"
	"github.com/dfs-go/dfs-go/internal/testbed/gateways"
)

// BenchmarkPeers prints the tables "Beside other systems" of docs/performance.md.
func BenchmarkPeers(b *testing.B) {
	faults.Duration(b)
	interfaces, err := net.Interfaces()
	if check(b, err); slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Flags&(net.FlagUp|net.FlagLoopback) == net.FlagUp }) {
		b.Skip("this needs a network namespace of its own, which 'make bench-peers' makes")
	}
	cluster := func(b *testing.B) *site { return newSite(b, faults.Options{NameNodes: 3, DataNodes: 3}) }
	b.Run("s3", func(b *testing.B) {
		byTurns(b, objectWork, []system[*gateways.S3]{
			{"DFS-Go", func(b *testing.B) *gateways.S3 {
				c := cluster(b).gateway("gateway").caller()
				check(b, expect(c.Do(b.Context(), "PUT", "/box", nil)))
				return c
			}},
			{"MinIO", func(b *testing.B) *gateways.S3 { return startMinIO(b) }},
			{"SeaweedFS", func(b *testing.B) *gateways.S3 { return startSeaweedFS(b) }},
			{"Garage", func(b *testing.B) *gateways.S3 { return startGarage(b) }},
		})
	})
	b.Run("mount", func(b *testing.B) {
		byTurns(b, fileWork(b), []system[string]{
			{"DFS-Go", func(b *testing.B) string { return cluster(b).mount().dir }},
			{"writeback", func(b *testing.B) string { return cluster(b).mount("--writeback").dir }},
			{"MooseFS", mountMooseFS},
		})
	})
}

// system starts a new cluster, and returns the way in.
type system[T any] struct {
	name  string
	start func(*testing.B) T
}

// figure is one measurement.
type figure struct {
	row  string
	rate float64
}

// byTurns has each system do the work RUNS times, and prints the medians with the extremes.
func byTurns[T any](b *testing.B, work func(*meter, T) []figure, systems []system[T]) {
	var rows []string
	rates := make(map[[2]string][]float64)
	for run := range faults.Count(b, "RUNS", 3) {
		for _, s := range systems {
			syscall.Sync()
			b.Run(fmt.Sprint(s.name, "/", run), func(b *testing.B) {
				for _, f := range work(&meter{b: b}, s.start(b)) {
					cell := [2]string{f.row, s.name}
					if rates[cell] = append(rates[cell], f.rate); !slices.Contains(rows, f.row) {
						rows = append(rows, f.row)
					}
				}
			})
		}
	}
	for _, row := range rows {
		fmt.Printf("| %s |", row)
		for _, s := range systems {
			if all := rates[[2]string{row, s.name}]; len(all) > 0 {
				fmt.Printf(" %s: %.0f (%.0f to %.0f) |", s.name, median(all), slices.Min(all), slices.Max(all))
			}
		}
		fmt.Println()
	}
}

func objectWork(m *meter, c *gateways.S3) []figure {
	const smalls, larges, size = 3000, 8, 64
	small, large := noise(4<<10), noise(size*mib)
	m.together(16, 200, putUnique(c, small, 16, smalls+larges)) // to warm up
	return []figure{
		{"PUT 4 KiB, 16 clients, per second", m.together(16, smalls, putUnique(c, small, 16, larges))},
		{"GET 4 KiB, 16 clients, per second", m.replay(c, "box", 16, larges+1, smalls, "GET", nil)},
		{"keys listed per second", 1000 * m.together(1, 20, func(ctx context.Context, _ int) error {
			page := c.Do(ctx, "GET", "/box?list-type=2&max-keys=1000", nil)
			if page.Field("KeyCount") != "1000" {
				return fmt.Errorf("not a full page: %s", page)
			}
			return nil
		})},
		{"PUT 64 MiB, 4 clients, MiB/s", size * m.together(4, larges, putUnique(c, large, 4, 0))},
		{"GET 64 MiB, 4 clients, MiB/s", size * m.together(4, larges, get(c, len(large)))},
	}
}

// putUnique is put for the keys after first, with no 64 KiB alike, which some would deduplicate.
func putUnique(c *gateways.S3, data []byte, clients, first int) func(context.Context, int) error {
	bodies := make(chan []byte, clients)
	for range clients {
		bodies <- slices.Clone(data)
	}
	return func(ctx context.Context, i int) error {
		body := <-bodies
		defer func() { bodies <- body }()
		for block := range slices.Chunk(body, 64<<10) {
			copy(block, fmt.Sprintf("%8d", first+i))
		}
		return put(c, body)(ctx, first+i)
	}
}

// fileWork uses a large file, and the source tree of this project.
func fileWork(b *testing.B) func(*meter, string) []figure {
	const size, synced = 256, 500
	local := b.TempDir()
	check(b, os.WriteFile(local+"/large", noise(size*mib), 0o600))
	listed, err := bash(b, "../..", `git archive -o "$1/tree.tar" HEAD; tar tf "$1/tree.tar"`, local)
	check(b, err)
	names := strings.Count(listed, "\n")
	return func(m *meter, dir string) []figure {
		run := func(script string) error { _, err := bash(m.b, dir, script, local); return err }
		timed := func(amount int, script string) float64 {
			check(m.b, run("sync; echo 2 >/proc/sys/vm/drop_caches")) // the inodes of a mount go with their pages
			return float64(amount) * m.together(1, 1, func(context.Context, int) error { return run(script) })
		}
		syncing := func(name string, flags int, write func(*os.File) (int, error)) float64 {
			f, err := os.OpenFile(dir+"/"+name, os.O_CREATE|os.O_WRONLY|flags, 0o600)
			check(m.b, err)
			defer func() { check(m.b, f.Close()) }()
			return m.together(1, synced, func(context.Context, int) error { _, err := write(f); return errors.Join(err, f.Sync()) })
		}
		page, places := noise(4<<10), rand.New(rand.NewPCG(1, 1))
		return []figure{
			{"write and fsync, MiB/s", timed(size, `dd if="$1/large" of=large bs=1M conv=fsync`)},
			{"read, MiB/s", timed(size, `dd if=large iflag=nocache count=0; cmp "$1/large" large`)},
			{"synced 4 KiB overwrites per second", syncing("large", 0, func(f *os.File) (int, error) { return f.WriteAt(page, places.Int64N(size*mib>>12)<<12) })},
			{"synced appends per second", syncing("log", os.O_APPEND, func(f *os.File) (int, error) { return f.Write(page[:200]) })},
			{"`tar x`, names per second", timed(names, `mkdir tree; tar xf "$1/tree.tar" -C tree; sync .`)},
			{"`ls -lR`", timed(names, "ls -lR tree")},
			{"`grep -r`", timed(names, "grep -rc . tree")},
			{"`rm -r`", timed(names, "rm -r tree")},
		}
	}
}
