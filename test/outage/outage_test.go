//go:build linux

package outage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	user  = "alice"
	top   = "/s3/data"
	grant = "own:/s3"

	original  = top + "/original" // of which every source is a copy
	crowded   = top + "/crowded"  // a directory of more than one page
	crowdSize = 1100

	fileSize  = 5 << 20   // more than one chunk of the default size
	chunkSize = 320 << 10 // such a chunk has a file of its own
)

// failure is one row of the table.
type failure struct {
	name string
	// inject causes it, and returns what ends it; nil if nothing does.
	inject func(*site) (end func())

	threeVoters bool
	smallDisks  bool
	sparesReads bool
	hidesFiles  bool // "no such file" is a true response
	losesData   bool // what was stored before may stay unreadable
}

var failures = []failure{
	{name: "replicas down", inject: killOthers},
	{name: "no quorum", inject: killOthers, threeVoters: true},
	{name: "replicas corrupt", inject: corruptAll, losesData: true},
	{name: "quota full", inject: fillQuota, sparesReads: true},
	{name: "disks full", inject: fillDisks, smallDisks: true, sparesReads: true},
	{name: "grant revoked", inject: revokeGrant, hidesFiles: true},
	{name: "key removed", inject: removeKey},
}

func killOthers(s *site) func() {
	s.Kill("s2", "s3")
	return func() {
		s.Start("s2", "s3")
		s.WaitReady()
	}
}

func corruptAll(s *site) func() {
	for _, id := range s.Servers() {
		chunks, err := filepath.Glob(s.Dirs(id)[0] + "/chunks/*/*")
		s.must(err)
		for _, chunk := range chunks {
			file, err := os.OpenFile(chunk, os.O_WRONLY, 0)
			if errors.Is(err, fs.ErrNotExist) { // garbage that was just collected
				continue
			}
			s.must(err)
			_, err = file.WriteAt([]byte("this is not what was stored"), 1000)
			s.must(err, file.Close())
		}
	}
	return s.storeOriginal
}

func fillQuota(s *site) func() {
	s.WaitUntil("the quota is what is in use", func() bool {
		usage, err := s.operator.Usage(s.t.Context(), top)
		s.must(err)
		return s.operator.SetQuota(s.t.Context(), top, client.Quota{Bytes: usage.Bytes}) == nil
	})
	return func() { s.must(s.operator.SetQuota(s.t.Context(), top, client.Quota{})) }
}

func fillDisks(s *site) func() {
	emptySecond := s.Fill("s2")
	emptyThird := s.Fill("s3")
	return func() {
		emptySecond()
		emptyThird()
	}
}

func revokeGrant(s *site) func() {
	_, err := admin.New(s.operator).Revoke(s.t.Context(), user, true, grant)
	s.must(err)
	return func() {
		_, err := admin.New(s.operator).Grant(s.t.Context(), user, grant)
		s.must(err)
	}
}

func removeKey(s *site) func() {
	_, err := admin.New(s.operator).RemoveKey(s.t.Context(), user, true)
	s.must(err)
	return nil
}

// site is three servers. All clients use s1, which has no space for chunks and never stops.
type site struct {
	*faults.Bed
	failure
	t        *testing.T
	operator *client.Client
	key      string
	content  []byte
}

func newSite(t *testing.T, f failure) *site {
	servers := make([]faults.Server, 3)
	for i := range servers {
		server := &servers[i]
		if !f.threeVoters {
			server.Flags = []string{"--voters", "1"}
		}
		if i == 0 {
			server.Env = []string{"DFS_DATANODE_RESERVE=1000TiB", "DFS_GATEWAY_TIMEOUT=" + timeout.String()}
		} else if f.smallDisks {
			server.DataDisks = []faults.Disk{{Kind: faults.Ext4, Size: 640 << 20}}
			server.Env = []string{"DFS_DATANODE_RESERVE=1MiB"}
		}
	}
	s := &site{Bed: faults.New(t, faults.Options{Servers: servers}), failure: f, t: t}
	s.operator = s.Client()
	s.key = s.Key(user, grant)
	for len(s.content) < fileSize {
		s.content = fmt.Appendf(s.content, "%063d\n", len(s.content))
	}
	s.storeOriginal()

	var group errgroup.Group
	group.SetLimit(128)
	for _, name := range crowdNames() {
		group.Go(func() error {
			_, err := s.operator.Upload(t.Context(), crowded+"/"+name, strings.NewReader(""), client.UploadOptions{})
			return err
		})
	}
	s.must(group.Wait())
	return s
}

func crowdNames() (names []string) {
	for i := range crowdSize {
		names = append(names, fmt.Sprintf("%04d-%s", i, strings.Repeat("x", 100)))
	}
	return names
}

func (s *site) storeOriginal() {
	_, err := s.operator.Upload(s.t.Context(), original, bytes.NewReader(s.content), client.UploadOptions{Overwrite: true, ChunkSize: chunkSize})
	s.must(err)
}

func (s *site) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func TestEveryProtocolMeetsEveryFailure(t *testing.T) {
	faults.Duration(t)
	// The rows wait for their timeouts side by side, and take turns at what needs the processors.
	var processors sync.Mutex
	for _, f := range failures {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			var s *site
			var cells []*cell
			var running sync.WaitGroup
			var end func()
			func() {
				processors.Lock()
				defer processors.Unlock()
				s = newSite(t, f)
				cells = s.newCells()
				end = s.startAndInject(cells, &running)
			}()
			running.Wait()
			s.checkErrors(cells)

			processors.Lock()
			defer processors.Unlock()
			if end != nil {
				end()
			}
			for _, c := range cells {
				c.operation.check(c)
			}
			if end != nil {
				s.repeatFailed(cells)
			}
		})
	}
}

// startAndInject brings half of the cells to the middle of their operations, injects the failure,
// and then lets those go on and the others begin.
func (s *site) startAndInject(cells []*cell, running *sync.WaitGroup) (end func()) {
	imminent, injected := make(chan struct{}), make(chan struct{})
	defer close(injected)
	for _, c := range cells {
		arrived := make(chan struct{})
		arrive := sync.OnceFunc(func() { close(arrived) })
		c.pause = sync.OnceFunc(func() {
			arrive()
			<-injected
		})
		running.Go(func() {
			switch {
			case !c.midway:
				c.pause()
			case c.operation.oneStep || c.operation.name == "list" && c.protocol.listsAtOnce: // it has no middle to wait in, so it races with the failure
				arrive()
				<-imminent
			}
			c.err = c.operation.run(c)
			c.ended = time.Now()
			select {
			case <-arrived:
			default:
				c.errorf("it ended on a healthy cluster before its middle: %v", c.err)
				arrive()
			}
		})
		<-arrived
	}
	close(imminent)
	return s.inject(s)
}

// checkErrors makes sure that the failure has reached every protocol, and under its true name.
func (s *site) checkErrors(cells []*cell) {
	noticed := make(map[*protocol]bool)
	for _, c := range cells {
		s.t.Logf("%s %s: %.200v", c.ended.Format(time.TimeOnly), c.dir, c.err)
		unaffected := s.sparesReads && c.protocol.write == nil
		noticed[c.protocol] = noticed[c.protocol] || c.err != nil || unaffected
		if errors.Is(c.err, fs.ErrNotExist) && !s.hidesFiles {
			c.errorf("the failure is reported as a missing file: %v", c.err)
		}
	}
	for p, noticed := range noticed {
		if !noticed {
			s.t.Errorf("%s has reported no error at all", p.name)
		}
	}
}

// repeatFailed runs each failed operation again, with the same client and names.
func (s *site) repeatFailed(cells []*cell) {
	for _, c := range cells {
		if c.err == nil {
			continue
		}
		s.WaitUntil(c.dir+" works again", func() bool { // the leader learns of space and replicas from heartbeats
			c.prepare()
			c.err = c.operation.run(c)
			if c.err != nil {
				s.t.Logf("%s, after the recovery: %.200v", c.dir, c.err)
			}
			return c.err == nil
		})
		c.recovered = true
		c.operation.check(c)
	}
}
