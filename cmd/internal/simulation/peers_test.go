package simulation

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// startWithPeers starts servers with the one line that all have at every start.
func (w *voteWatch) startWithPeers(ids ...string) {
	w.t.Helper()
	for _, h := range w.some(ids) {
		w.StartServer(h.id, "--quiet", "--peers", strings.Join(w.NameNodes(), ","), "--secret-file", w.Path(secretFile),
			"--advertise", h.ip(), "--port-base", strconv.Itoa(h.port(NameNodePort)), "--data-dir", h.disks[0].dir)
	}
}

// awaitWhole waits until all servers have completed their first start, and the cluster is healthy.
func (w *voteWatch) awaitWhole() {
	w.t.Helper()
	w.await("all servers work", 3*time.Minute, func(s *health.Status) bool {
		for _, h := range w.hosts {
			w.expectRunning(h)
			if len(w.glob(h.id, "env")) == 0 {
				return false
			}
		}
		return s.State == health.Healthy && len(votersIn(s)) == 3 && len(s.NameNodes) == 3 && len(s.DataNodes) == len(w.hosts)
	})
}

func (w *voteWatch) wipe(dirs ...string) {
	w.t.Helper()
	for _, dir := range dirs {
		w.must(errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
	}
}

func TestPeersSurviveTheWipeOfAnyServer(t *testing.T) {
	for _, test := range []struct {
		name, wiped string
		stopped     []string      // nil for all
		keepsDisk   bool          // only the system disk is lost
		lead        time.Duration // by which it starts before the others
	}{
		{name: "while the others run", wiped: "s1", stopped: []string{"s1"}},
		{name: "all start together", wiped: "s1"},
		{name: "it starts long before the others", wiped: "s2", lead: time.Minute},
		{name: "its data disk survives", wiped: "s3", keepsDisk: true, lead: 5 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b := New(t)
				b.must(os.WriteFile(b.Path(secretFile), []byte(credential.NewSecret().Text()), 0o600))
				for range 3 {
					b.NewServer(Server{Disks: []int64{8 << 30}})
				}
				w := &voteWatch{b, admin.New(b.Client())}
				w.startWithPeers()
				w.awaitWhole()
				_, _, err := w.Command("", "put", "-q", "-", "/file")(t.Context(), "content")
				w.must(err)
				w.run("bucket", "rm", "data") // a founder would make it again

				w.PowerCut(test.stopped...)
				w.wipe(w.Dir(test.wiped))
				if !test.keepsDisk {
					w.wipe(w.Dirs(test.wiped)...)
				}
				w.startWithPeers(test.wiped)
				time.Sleep(test.lead)
				w.startWithPeers()
				w.awaitWhole()
				if _, err := w.Client().Stat(t.Context(), "/s3/data"); !errors.Is(err, client.ErrNotFound) {
					t.Errorf("the first bucket is back: %v", err)
				}

				// It has its vote and its replica again, so another server may fail.
				others := slices.DeleteFunc(w.Servers(), func(id string) bool { return id == test.wiped })
				w.PowerCut(others[0])
				if got := w.run("cat", "/file"); got != "content" {
					t.Errorf("the file has %q", got)
				}
				w.run("mkdir", "/later")
			})
		})
	}
}

// Two empty servers cannot know whether they are new, or have lost the cluster that the third still has.
func TestPeersFoundAClusterOnlyWithAll(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		b := New(t)
		b.must(os.WriteFile(b.Path(secretFile), []byte(credential.NewSecret().Text()), 0o600))
		for range 3 {
			b.NewServer(Server{Disks: []int64{8 << 30}})
		}
		w := &voteWatch{b, admin.New(b.Client())}
		w.startWithPeers("s1", "s2")
		time.Sleep(2 * time.Minute)
		if status, err := w.operator.Status(t.Context()); err == nil && status.Leader != "" {
			t.Fatalf("%s leads a cluster without s3", status.Leader)
		}
		w.startWithPeers("s3")
		w.awaitWhole()
	})
}
