package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// liveSite is a server with two disks, whose users have worked on since its off-site point.
type liveSite struct {
	*Bed
	*rand.Rand
	c               *client.Client
	archived, edits map[string][]byte // by path
}

func (s *liveSite) dfs(args ...string) string {
	s.t.Helper()
	out, err := s.Dfs(args...)
	s.must(err)
	return out
}

func (s *liveSite) content(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(s.Int()), byte(s.Int()), byte(s.Int())}).Read(data) // never fails
	return data
}

func (s *liveSite) store(name string, data []byte, attributes client.Attributes) []byte {
	s.t.Helper()
	_, err := s.c.Upload(s.t.Context(), name, bytes.NewReader(data), client.UploadOptions{Size: int64(len(data)), Overwrite: true, Attributes: attributes})
	s.must(err)
	return data
}

func (s *liveSite) has(name string, data []byte) bool {
	var got bytes.Buffer
	_, err := s.c.Download(s.t.Context(), name, &got, client.DownloadOptions{})
	return err == nil && bytes.Equal(got.Bytes(), data)
}

// work makes the point and the later edits. Some of those keep the size and the time of the file.
func (s *liveSite) work() (archivedBytes int64) {
	const largest = 2 << 20
	sameTime, err := client.NewAttributes(map[string]string{"mtime": "2020-01-01T00:00:00Z"})
	s.must(err)
	s.dfs("mkdir", "-p", "/team/sub")
	for i := range 12 {
		name := fmt.Sprint([]string{"/team/", "/team/sub/"}[i%2], i)
		s.archived[name] = s.store(name, s.content(1+s.IntN(largest)), sameTime)
		archivedBytes += int64(len(s.archived[name]))
	}
	s.dfs("offsite", "run", "/team", s.Path("vault"))
	for _, name := range slices.Sorted(maps.Keys(s.archived)) {
		switch s.IntN(6) {
		case 0:
		case 1:
			s.dfs("rm", "--permanent", name)
		case 2:
			s.edits[name] = s.store(name, s.content(len(s.archived[name])), sameTime)
		default:
			s.edits[name] = s.store(name, s.content(1+s.IntN(largest)), client.Attributes{})
		}
	}
	s.edits["/team/earlier"] = s.store("/team/earlier", s.content(1000), client.Attributes{})
	s.dfs("rm", "/team/earlier")
	return archivedBytes
}

// restore returns the files that skip the trash, and whether the command has succeeded.
func (s *liveSite) restore(flags ...string) (named []string, said string, ok bool) {
	args := append([]string{"--json", "--timeout", "10s", "offsite", "restore", s.Path("vault"), "dfs:/team"}, flags...)
	stdout, stderr, err := s.Command("", args...)(s.t.Context(), "")
	var result struct {
		Files []struct{ Path string } `json:"without_trash"`
	}
	if stdout != "" {
		s.must(json.Unmarshal([]byte(stdout), &result))
	}
	for _, file := range result.Files {
		named = append(named, file.Path)
	}
	s.t.Logf("%q: %v\n%s", flags, err, stderr)
	return named, stderr, err == nil
}

// The seeds take turns with --force, the kind of shortage, and a disk that is away.
func TestARestoreIntoALiveDirectoryLosesNoEditUnannounced(t *testing.T) {
	const perHistory = 8
	first := *firstSeed
	if first == 0 {
		first = rand.Uint64N(1 << 32)
	}
	for seed := first; seed < first+uint64(perHistory**seeds); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) { restoreIntoLiveDirectory(t, seed) })
		})
	}
}

func restoreIntoLiveDirectory(t *testing.T, seed uint64) {
	force, fullDisks, quotas, away := seed%4 != 3, seed%2 == 0, seed%3 != 0, seed%5 < 2
	b := New(t, Server{Disks: []int64{reserve + 200<<20, reserve + 200<<20}})
	b.WaitReady()
	s := &liveSite{b, rand.New(rand.NewPCG(seed, 0)), b.Client(), make(map[string][]byte), make(map[string][]byte)}
	size := s.work()
	fitsQuotas := seed%8 != 0
	for _, dir := range []string{"/team", "/team/sub"} {
		usage, err := s.c.Usage(t.Context(), dir)
		s.must(err)
		needed := int64(0)
		for name, data := range s.archived {
			if strings.HasPrefix(name, dir+"/") && fitsQuotas {
				needed += int64(len(data))
			}
		}
		if quotas {
			bytes := max(usage.Bytes, needed) + s.Int64N(size/2)
			s.must(s.c.SetQuota(t.Context(), dir, client.Quota{Bytes: bytes, Files: 13 + s.Int64N(12)}))
		}
	}
	server := b.Servers()[0]
	disks := b.Dirs(server)
	for i := 0; i < len(disks) && fullDisks; i++ {
		b.FillDisk(disks[i], reserve+4<<20+s.Int64N(size/2))
	}
	move := func(from, to string) {
		b.Stop(server)
		s.must(os.Rename(from, to))
		b.Start(server)
	}
	if away {
		move(disks[1], disks[1]+".away")
	}
	time.Sleep(20 * time.Second) // for the heartbeats

	flags := []string{fmt.Sprint("--force=", force)}
	announced, _, _ := s.restore(append(flags, "--dry-run")...)
	_, said, ok := s.restore(flags...)
	if hopeless := strings.Contains(said, "even without the trash") || quotas && !fitsQuotas; force && !ok && !hopeless && !away {
		t.Error("the restore would fit without the trash, and has failed")
	}
	if !force && len(announced) > 0 || !fullDisks && len(announced) > 0 {
		t.Errorf("%q skip the trash without need", announced)
	}
	if away {
		move(disks[1]+".away", disks[1])
		b.WaitReady()
	}
	for name, data := range s.archived {
		if force && ok && !s.has(name, data) {
			t.Errorf("%s is not restored", name)
		}
	}
	trashed := make(map[string]string)
	for item, err := range s.c.Trash(t.Context(), "/", true) {
		s.must(err)
		trashed[item.Path] = item.ID
	}
	for name, data := range s.edits {
		switch id := trashed[name]; {
		case s.has(name, data):
		case id != "" && (force || name == "/team/earlier"):
			s.must(s.c.Restore(t.Context(), id, "/"+id))
			if !s.has("/"+id, data) {
				t.Errorf("the trash has other bytes for %s", name)
			}
		case !slices.Contains(announced, name) || !strings.Contains(said, fmt.Sprintf("%q will be replaced without the trash", name)):
			t.Errorf("the edit of %s is lost, and the dry run has named only %q", name, announced)
		}
	}
}
