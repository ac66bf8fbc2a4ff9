package inproc_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// slowDials is a network whose new connections take a second longer while slow is set.
type slowDials struct {
	network.Network
	slow *atomic.Bool
}

func (n slowDials) Dial(ctx context.Context, dialer *net.Dialer, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, dialer, address)
	if err == nil && n.slow.Load() {
		time.Sleep(time.Second)
	}
	return conn, err
}

func expectReadOnly(t *testing.T, c *client.Client) {
	t.Helper()
	upload := func(size int) error {
		_, err := c.Upload(t.Context(), "/lost", bytes.NewReader(make([]byte, size)), client.UploadOptions{Size: int64(size)})
		return err
	}
	_, addKey := admin.New(c).AddKey(t.Context(), admin.Key{ID: "lost", Grants: []string{"read:/"}})
	for what, err := range map[string]error{
		"an empty file": upload(0), "a small file": upload(10), "a large file": upload(5 << 20), "a key": addKey,
		"mkdir": c.Mkdir(t.Context(), "/lost"), "remove": c.Remove(t.Context(), "/kept"), "rename": c.Rename(t.Context(), "/kept", "/lost"),
	} {
		if !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "rolled back") {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

// nn2 and nn3 go back to copies of their meta-dirs, and outvote nn1.
func TestARolledBackMajorityIsFound(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		restartedSince, survivorRestarts bool
		elections                        int
		justElected                      bool // the survivor, so that its log ends with no command
		justSnapshot                     bool // of the survivor, before the leader has noted its progress
		slowToAsk                        bool // the survivor, so that the leader's entries arrive first
		laterSnapshot                    bool // of the survivor, after those
		restartsUnasked                  bool // the survivor, after those and before it has the proof
		intended                         bool // the operator wants the old state
	}{
		"the survivor runs on":                 {},
		"the rollback is intended":             {intended: true},
		"the survivor restarts, too":           {survivorRestarts: true},
		"the survivor knows of a later start":  {restartedSince: true},
		"a term is used twice":                 {elections: 1},
		"the survivor asks the leader late":    {elections: 1, slowToAsk: true},
		"and takes a snapshot":                 {elections: 1, slowToAsk: true, laterSnapshot: true},
		"and restarts before it asks":          {elections: 1, slowToAsk: true, restartsUnasked: true},
		"a term that was just begun is reused": {justElected: true},
		"only a snapshot has the proof":        {justSnapshot: true, survivorRestarts: true},
		"the survivor has a later term":        {elections: 4},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				var slow atomic.Bool
				cluster, c := inproc.Run(t, 3, 3, inproc.OnNameNodes(func(n *namenode.Config) {
					n.Set(clusterconfig.ReclaimGrace, "10s") // so that the rollback is found first
					if n.ID == "nn1" {
						n.Network = slowDials{n.Network, &slow}
					}
				}))
				each := func(do func(dfs.NodeID) error, ids ...dfs.NodeID) {
					t.Helper()
					for _, id := range ids {
						must(t, do(id))
					}
				}
				start := func(id dfs.NodeID) error { return cluster.Start(t.Context(), id) }
				data, copies := inproc.Content(100<<10, 1), t.TempDir()
				inproc.Put(t, c, "/old", data)
				inproc.Put(t, c, "/kept", data)
				if test.justElected {
					must(t, admin.New(c).Transfer(t.Context(), "nn2"))
				}
				time.Sleep(5 * time.Second)
				each(func(id dfs.NodeID) error {
					return os.CopyFS(filepath.Join(copies, string(id)), os.DirFS(cluster.MetaDir(id)))
				}, "nn2", "nn3")
				if test.restartedSince {
					for range 2 {
						each(cluster.Stop, "nn2", "nn3")
						each(start, "nn2", "nn3")
						time.Sleep(10 * time.Second)
					}
				}
				for range test.elections {
					next := nameNodeIDs[(slices.Index(nameNodeIDs, inproc.LeaderID(t, c))+1)%len(nameNodeIDs)]
					must(t, admin.New(c).Transfer(t.Context(), string(next)))
					time.Sleep(2 * time.Second)
				}
				must(t, c.Copy(t.Context(), "/old", "/copy", client.Placing{}))
				inproc.Put(t, c, "/new", data)
				if test.justSnapshot {
					time.Sleep(200 * time.Millisecond) // until nn1 knows that it is committed
					_, err := admin.New(c).Snapshot(t.Context(), cluster.NameNode("nn1").URL(), 0)
					must(t, err)
				} else {
					time.Sleep(5 * time.Second)
				}
				for _, id := range nameNodeIDs {
					if cluster.NameNode(id).DoubtsLeader() {
						t.Fatalf("%s doubts the true leader", id)
					}
				}

				if test.justElected {
					must(t, admin.New(c).Transfer(t.Context(), "nn1"))
					time.Sleep(10 * time.Millisecond)
					cluster.Cut("nn1", "nn2")
					cluster.Cut("nn1", "nn3")
				}
				if test.survivorRestarts {
					must(t, cluster.Crash("nn1"))
				}
				each(cluster.Crash, "nn2", "nn3")
				cluster.Heal()
				cluster.Cut("nn1", "nn2")
				cluster.Cut("nn1", "nn3")
				each(func(id dfs.NodeID) error {
					must(t, os.RemoveAll(cluster.MetaDir(id)))
					return os.CopyFS(cluster.MetaDir(id), os.DirFS(filepath.Join(copies, string(id))))
				}, "nn2", "nn3")
				each(start, "nn2", "nn3")
				for i := range 50 { // their log outgrows that of nn1
					must(t, c.Mkdir(t.Context(), fmt.Sprint("/d", i)))
				}
				time.Sleep(5 * time.Second)
				must(t, c.Remove(t.Context(), "/old")) // its chunks must stay, for /copy
				slow.Store(test.slowToAsk)
				cluster.Heal()
				if test.survivorRestarts {
					must(t, start("nn1"))
				}
				if test.restartsUnasked {
					time.Sleep(900 * time.Millisecond)
					must(t, cluster.Crash("nn1"))
					cluster.Heal()
					must(t, start("nn1"))
				}
				for i := range 150 { // before and after it has the proof
					if !cluster.NameNode("nn1").DoubtsLeader() {
						t.Fatal("nn1 trusts the leader")
					}
					if i < 20 {
						status, err := admin.New(c).Status(t.Context())
						must(t, err)
						if status.State == health.Healthy || strings.Contains(fmt.Sprint(status.Advice), "No NameNode has the changes") {
							t.Fatalf("%s: %s %q", status.State, status.Reason, status.Advice)
						}
					}
					time.Sleep(100 * time.Millisecond)
				}
				slow.Store(false)
				expectFindingAfter := func(d time.Duration) {
					t.Helper()
					time.Sleep(d)
					status, err := admin.New(c).Status(t.Context())
					must(t, err)
					if !strings.Contains(status.Reason, "only nn1 still has them") || !strings.Contains(strings.Join(status.Advice, " "), "recover -id nn1") ||
						!strings.HasPrefix(status.MayStop(), "no ") {
						t.Fatalf("%s %q; may stop: %s", status.Reason, status.Advice, status.MayStop())
					}
					expectReadOnly(t, c)
					inproc.Expect(t, c, "/kept", data)
				}
				expectFindingAfter(0)
				if test.laterSnapshot {
					_, err := admin.New(c).Snapshot(t.Context(), cluster.NameNode("nn1").URL(), 0)
					must(t, err)
				}

				// Neither its absence nor its restart ends that.
				must(t, cluster.Stop("nn1"))
				expectFindingAfter(8 * time.Second)
				must(t, start("nn1"))
				expectFindingAfter(3 * time.Second)

				if test.intended {
					must(t, admin.New(c).RemoveMember(t.Context(), "nn1"))
					time.Sleep(5 * time.Second)
					inproc.Put(t, c, "/later", data)
					return
				}
				stopNameNodes(t, cluster)
				renewed, err := renewal.Recover(network.NewContext(t.Context(), cluster.Network("nn1")), renewal.RecoverConfig{ID: "nn1", MetaDir: cluster.MetaDir("nn1")})
				must(t, err)
				beginAlone(t, cluster, c, renewed)
				inproc.Expect(t, c, "/kept", data)
				inproc.Expect(t, c, "/copy", data)
				inproc.Expect(t, c, "/old", data) // only the rolled-back history has removed it
				if _, err := c.Stat(t.Context(), "/d49"); !errors.Is(err, client.ErrNotFound) {
					t.Errorf("a directory of the rolled-back history: %v", err)
				}
				inproc.Expect(t, c, "/new", data)
			})
		})
	}
}

// The DataNodes are not rolled back, and know of elections that the NameNodes have forgotten.
func TestDataNodesWitnessARollbackOfAllNameNodes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 3)
		data, copies := inproc.Content(100<<10, 1), t.TempDir()
		inproc.Put(t, c, "/old", data)
		time.Sleep(5 * time.Second)
		for _, id := range nameNodeIDs {
			must(t, os.CopyFS(filepath.Join(copies, string(id)), os.DirFS(cluster.MetaDir(id))))
		}
		finding := func() health.Finding {
			time.Sleep(10 * time.Second)
			status, err := admin.New(c).Status(t.Context())
			must(t, err)
			for _, f := range status.Findings {
				if f.Cause == health.RolledBack {
					return f
				}
			}
			return health.Finding{}
		}
		for range 5 {
			next := nameNodeIDs[(slices.Index(nameNodeIDs, inproc.LeaderID(t, c))+1)%len(nameNodeIDs)]
			must(t, admin.New(c).Transfer(t.Context(), string(next)))
			if f := finding(); f.Cause != "" {
				t.Fatalf("after an election: %+v", f)
			}
		}
		for _, id := range nameNodeIDs {
			must(t, cluster.Crash(id), os.RemoveAll(cluster.MetaDir(id)), os.CopyFS(cluster.MetaDir(id), os.DirFS(filepath.Join(copies, string(id)))))
		}
		cluster.Heal()
		must(t, cluster.Start(t.Context(), "nn1"), cluster.Start(t.Context(), "nn2"))
		if f := finding(); f.Subject != "nn3" || !strings.Contains(f.Reason, "dn1, dn2, dn3") || strings.Contains(fmt.Sprint(f.Advice), "namenode recover") {
			t.Errorf("while a NameNode that may have the changes is away: %+v", f)
		}
		must(t, cluster.Start(t.Context(), "nn3"))
		if f := finding(); f.State != health.AtRisk || !strings.Contains(fmt.Sprint(f.Advice), "dfs namenode recover -id "+string(inproc.LeaderID(t, c))) {
			t.Errorf("when none has them: %+v", f)
		}
		inproc.Expect(t, c, "/old", data)
	})
}
