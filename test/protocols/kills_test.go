//go:build linux

package protocols

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

const (
	partSize   = 5 << 20
	objects    = 3
	labelBytes = 16
)

// content returns the bytes of a write, which begin with its number and follow from it. Most are
// small; some have two chunks, or two parts.
func content(number uint64) []byte {
	data := make([]byte, []int{100, 3000, 70 << 10, 300 << 10, 100, 3000, 70 << 10, partSize + 1000}[number%8])
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, number))).Read(data)
	copy(data, fmt.Sprintf("%0*d", labelBytes, number))
	return data
}

// storm is writers and readers of a few objects, through all protocols at once.
type storm struct {
	t       *testing.T
	history gateways.History
	writes  atomic.Uint64
	calls   atomic.Int64 // that were answered

	mu      sync.Mutex
	results map[string][2]int // by way: failed, acknowledged
}

// newStorm makes the bucket, and writes each object once.
func newStorm(t *testing.T, c *gateways.S3) *storm {
	s := &storm{t: t, results: make(map[string][2]int)}
	c.Do(t.Context(), "PUT", "/box", nil)
	for i := range objects {
		name, number, began := fmt.Sprint("k", i), s.writes.Add(1), time.Now()
		if !putter(c)(t.Context(), name, content(number)) {
			t.Fatal("the first writes fail")
		}
		s.history.Wrote(name, fmt.Sprint(number), began, true)
	}
	return s
}

// way writes an object, and tells whether that was acknowledged.
type way func(ctx context.Context, name string, data []byte) bool

// read returns an object, nil for none, or an error for no response.
type read func(ctx context.Context, name string) ([]byte, error)

func (s *storm) count(what string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := s.results[what]
	if ok {
		counts[1]++
		s.calls.Add(1)
	} else {
		counts[0]++
	}
	s.results[what] = counts
}

// work goes on until stop ends. A call under way is not interrupted by that.
func (s *storm) work(stop context.Context, random *rand.Rand, what string, write way, read read) {
	for stop.Err() == nil {
		name, began, ok := fmt.Sprint("k", random.IntN(objects)), time.Now(), false
		if random.IntN(2) == 0 {
			ok = s.look(name, read)
			s.count("read beside "+what, ok)
		} else {
			number := s.writes.Add(1)
			ok = write(s.t.Context(), name, content(number))
			s.history.Wrote(name, fmt.Sprint(number), began, ok)
			s.count(what, ok)
		}
		if !ok { // a process that is down refuses faster than it starts
			select {
			case <-stop.Done():
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
}

func (s *storm) look(name string, read read) bool {
	began := time.Now()
	data, err := read(s.t.Context(), name)
	if err != nil {
		return false
	}
	if data == nil {
		s.history.Read(name, "", began)
		return true
	}
	number, err := strconv.ParseUint(string(data[:min(len(data), labelBytes)]), 10, 64)
	if err != nil || sha256.Sum256(data) != sha256.Sum256(content(number)) {
		s.t.Errorf("%s has %d bytes that nobody has written: %.20q", name, len(data), data)
	}
	s.history.Read(name, fmt.Sprint(number), began)
	return true
}

func getter(c *gateways.S3) read {
	return func(ctx context.Context, name string) ([]byte, error) {
		switch a := c.Do(ctx, "GET", "/box/"+name, nil); a.Result() {
		case "200":
			return append([]byte{}, a.Body...), nil
		case "404 NoSuchKey":
			return nil, nil
		default:
			return nil, errors.New(a.String())
		}
	}
}

func putter(c *gateways.S3) way {
	return func(ctx context.Context, name string, data []byte) bool {
		return c.Do(ctx, "PUT", "/box/"+name, data).Status == http.StatusOK
	}
}

func multiparter(c *gateways.S3) way {
	return func(ctx context.Context, name string, data []byte) bool {
		id := c.Do(ctx, "POST", "/box/"+name+"?uploads", nil).Field("UploadId")
		upload := "/box/" + name + "?uploadId=" + id
		var etags []string
		for part := range slices.Chunk(data, partSize) {
			etags = append(etags, c.Do(ctx, "PUT", fmt.Sprint(upload, "&partNumber=", len(etags)+1), part).Header.Get("ETag"))
		}
		return id != "" && c.Do(ctx, "POST", upload, gateways.Completion(etags...)).Status == http.StatusOK
	}
}

// mover uploads by WebDAV, and moves that over the object.
func mover(g *gateway) way {
	return func(ctx context.Context, name string, data []byte) bool {
		base := "http://127.0.0.1:" + g.webdav
		do := func(method string, body []byte) bool {
			r, _ := http.NewRequestWithContext(ctx, method, base+"/moved-"+string(data[:labelBytes]), bytes.NewReader(body))
			r.SetBasicAuth("alice", g.site.key)
			r.Header.Set("Destination", base+"/s3/box/"+name)
			response, err := http.DefaultClient.Do(r)
			return err == nil && response.Body.Close() == nil && response.StatusCode < http.StatusMultipleChoices
		}
		return do("PUT", data) && do("MOVE", nil)
	}
}

// The mount is used by other processes, which can be killed. A directory that is not mounted has
// no s3/box, so nothing succeeds there.

func (m *mount) shell(ctx context.Context, script, name string, input []byte) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-ec", script, "-", m.dir+"/s3/box", name)
	cmd.Env, cmd.Stdin = append(os.Environ(), "LC_ALL=C"), bytes.NewReader(input)
	return cmd
}

func (m *mount) renamer(ctx context.Context, name string, data []byte) bool {
	return m.shell(ctx, `dd of="$1/new-$$" bs=1M conv=fsync; exec mv -f "$1/new-$$" "$1/$2"`, name, data).Run() == nil
}

func (m *mount) reader(ctx context.Context, name string) ([]byte, error) {
	data, err := m.shell(ctx, `exec cat "$1/$2"`, name, nil).Output() // all objects exist by now
	return append([]byte{}, data...), err
}

// killed is a client that dies at a random moment of its work.
func killed(random *rand.Rand, write way) way {
	return func(ctx context.Context, name string, data []byte) bool {
		ctx, cancel := context.WithTimeout(ctx, time.Duration(random.Int64N(int64(time.Millisecond)<<random.IntN(13))))
		defer cancel()
		return write(ctx, name, data)
	}
}

// curl is a PUT by a process, so that the end of its context is a SIGKILL.
func curl(c *gateways.S3) way {
	return func(ctx context.Context, name string, data []byte) bool {
		target, err := c.Presign(ctx, "PUT", "/box/"+name, time.Now())
		cmd := exec.CommandContext(ctx, "curl", "-fsS", "--noproxy", "*", "-X", "PUT", "--data-binary", "@-", c.URL+target)
		cmd.Stdin = bytes.NewReader(data)
		return err == nil && cmd.Run() == nil
	}
}

// journal is a file in the mount that grows by write and fsync, a record at a time.
type journal struct {
	path         string
	acknowledged []uint64
}

func record(number uint64) []byte { return content(8*number + 2) }

func (j *journal) add(ctx context.Context, number uint64) bool {
	cmd := exec.CommandContext(ctx, "dd", "of="+j.path, "bs=70K", "iflag=fullblock", "conv=notrunc,fsync", fmt.Sprint("seek=", len(j.acknowledged)%64))
	if cmd.Stdin = bytes.NewReader(record(number)); cmd.Run() != nil {
		return false
	}
	j.acknowledged = append(j.acknowledged, number)
	return true
}

// check finds each record that was acknowledged and not written over. The one behind the last may
// be one that was not acknowledged, but whole.
func (j *journal) check(data []byte) error {
	size := len(record(0))
	for i := max(0, len(j.acknowledged)-63); i < len(j.acknowledged); i++ {
		if at := i % 64 * size; len(data) < at+size || !bytes.Equal(data[at:at+size], record(j.acknowledged[i])) {
			return fmt.Errorf("record %d of the journal was acknowledged, and is not there", i)
		}
	}
	for piece := range slices.Chunk(data, size) {
		if number, err := strconv.ParseUint(string(piece[:min(len(piece), labelBytes)]), 10, 64); err != nil || !bytes.Equal(piece, content(number)) {
			return fmt.Errorf("the journal has half a record: %.20q", piece)
		}
	}
	return nil
}

// TestKills: in each round a gateway, the mount, the leader or a DataNode gets SIGKILL, and some
// clients get it all the time. Whatever is read is whole, and the history of each object, through
// two S3 gateways, WebDAV and the mount at once, is linearizable.
func TestKills(t *testing.T) {
	need(t, "curl")
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 4})
	random := faults.Random(t)
	fork := func() *rand.Rand { return rand.New(rand.NewPCG(random.Uint64(), 0)) }
	first, second, m := site.gateway("first"), site.gateway("second"), site.mount()
	one, two := first.caller(), second.caller()
	s := newStorm(t, one)
	stop, end := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer end()
	for what, worker := range map[string]struct {
		way
		read
	}{
		"PUT": {putter(one), getter(two)}, "multipart": {multiparter(two), getter(one)}, "MOVE": {mover(first), getter(two)}, "rename": {m.renamer, m.reader},
		"PUT that is killed": {killed(fork(), curl(two)), getter(one)}, "multipart that is cut off": {killed(fork(), multiparter(one)), getter(two)},
		"rename that is killed": {killed(fork(), m.renamer), m.reader},
	} {
		random := fork()
		workers.Go(func() { s.work(stop, random, what, worker.way, worker.read) })
	}
	j := &journal{path: m.dir + "/s3/box/journal"}
	workers.Go(func() {
		for number := uint64(0); stop.Err() == nil; number++ {
			s.count("write and fsync", j.add(t.Context(), number))
		}
	})

	for round := range faults.Rounds(10) {
		until := s.calls.Load() + 20 + random.Int64N(40)
		site.WaitUntil("calls are answered", func() bool { return s.calls.Load() > until || t.Failed() })
		switch round % 5 {
		case 0:
			first.kill()
			first.start()
		case 1:
			site.Restart(site.Leader())
		case 2:
			second.kill()
			second.start()
		case 3:
			site.Restart(site.DataNodes()[random.IntN(4)])
		case 4:
			m.kill()
			m.start()
		}
		site.WaitReady()
	}
	site.WaitUntil("every way has had success", s.allHaveWorked)
	end()
	workers.Wait()
	for i := range objects {
		if name := fmt.Sprint("k", i); !s.look(name, getter(one)) || !s.look(name, m.reader) {
			t.Errorf("%s cannot be read in the end", name)
		}
	}
	data, err := getter(two)(t.Context(), "journal")
	t.Logf("failed and acknowledged: %v", s.results)
	check(t, cmp.Or(err, j.check(data), s.history.Check()))
}

func (s *storm) allHaveWorked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(slices.Collect(maps.Values(s.results)), func(counts [2]int) bool { return counts[1] == 0 }) && len(s.results) == 15
}
