package inproc_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	rpcleader "github.com/dfs-go/dfs-go/internal/rpc/leader"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const year = 365 * 24 * time.Hour

// clockedCluster is a cluster whose NameNodes' clocks can be stepped.
type clockedCluster struct {
	*inproc.Cluster
	t      *testing.T
	client *client.Client
}

func runClocked(t *testing.T, nameNodes int) *clockedCluster {
	c := &clockedCluster{t: t}
	c.Cluster, c.client = inproc.Run(t, nameNodes, 3)
	inproc.Put(t, c.client, "/old", []byte("old"))
	if err := c.client.Delete(t.Context(), "/old", client.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *clockedCluster) step(offset time.Duration, ids ...dfs.NodeID) {
	for _, id := range ids {
		c.SetClock(id, offset)
	}
	time.Sleep(15 * time.Second) // for the NameNodes to compare their clocks, and for the tasks to act
}

// expect checks by how much the date of a new file is off, and whether the first file is still in the trash.
func (c *clockedCluster) expect(off time.Duration, inTrash bool) {
	c.t.Helper()
	_, err := c.client.Upload(c.t.Context(), "/new", strings.NewReader("new"), client.UploadOptions{Size: 3, Overwrite: true})
	if err != nil {
		c.t.Fatal(err)
	}
	if entry, err := c.client.Stat(c.t.Context(), "/new"); err != nil || (time.Until(entry.MTime)-off).Abs() > time.Minute {
		c.t.Errorf("a new file is dated %s ahead; want %s: %v", time.Until(entry.MTime), off, err)
	}
	items := 0
	for _, err := range c.client.Trash(c.t.Context(), "/", true) {
		if err != nil {
			c.t.Fatal(err)
		}
		items++
	}
	if (items == 1) != inTrash {
		c.t.Errorf("%d items are in the trash", items)
	}
}

func (c *clockedCluster) finds(cause health.Cause) bool {
	c.t.Helper()
	status, err := admin.New(c.client).Status(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return status.Has(cause)
}

func (c *clockedCluster) accept() error {
	_, _, err := admin.New(c.client).AcceptClock(c.t.Context())
	time.Sleep(5 * time.Second)
	return err
}

func TestOneWrongClockMovesNoTime(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		c := runClocked(t, 3)
		wrong := inproc.LeaderID(t, c.client)
		c.step(year, wrong)
		if inproc.LeaderID(t, c.client) == wrong || !c.finds(health.ClockWrong) {
			t.Errorf("%s still leads, or its clock is not reported", wrong)
		}
		c.expect(0, true)

		// With three different times there is nobody to hand over to.
		c.step(2*year, inproc.LeaderID(t, c.client))
		if err := c.accept(); !errors.Is(err, client.ErrConflict) {
			t.Errorf("an unconfirmed clock is accepted: %v", err)
		}
		c.expect(0, true)
	})
}

// A change of the members has the leader compare the clocks at once.
func TestAClockThatWasComparedBeforeAStepConfirmsNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		c := runClocked(t, 3)
		time.Sleep(11 * time.Second) // the leader has compared both other clocks
		wrong := inproc.LeaderID(t, c.client)
		silent := nameNodeIDs[(slices.Index(nameNodeIDs, wrong)+1)%len(nameNodeIDs)]
		joiner, err := c.StartJoiner(t.Context(), "nn4")
		must(t, err, c.Crash(silent))
		c.SetClock(wrong, year)
		must(t, admin.New(c.client).Join(t.Context(), admin.Address{ID: "nn4", RaftAddr: joiner.RaftAddr(), URL: joiner.URL()}))
		time.Sleep(15 * time.Second)
		c.expect(0, true)
	})
}

// With one NameNode down, the other two cannot outvote each other.
func TestTheStatusBlamesTheWrongClockOfTwo(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		leads  bool
		offset time.Duration
	}{
		"the leader is ahead": {true, year}, "the leader is behind": {true, -year}, "a follower is ahead": {false, year},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				cluster, c := inproc.Run(t, 3, 0)
				wrong := inproc.LeaderID(t, c)
				followers := followersOf(wrong)
				if !test.leads {
					wrong = followers[1]
				}
				if err := cluster.Stop(followers[0]); err != nil {
					t.Fatal(err)
				}
				cluster.SetClock(wrong, test.offset)
				time.Sleep(15 * time.Second)
				status, err := admin.New(c).Status(t.Context())
				if err != nil || time.Since(status.Time).Abs() > time.Minute {
					t.Fatalf("the status is of %s: %v", status.Time, err)
				}
				var blamed []string
				for _, f := range status.Findings {
					if f.Cause == health.ClockWrong {
						blamed = append(blamed, f.Subject)
					}
				}
				if !slices.Equal(blamed, []string{string(wrong)}) {
					t.Errorf("the status blames %v, not %s", blamed, wrong)
				}
				history, err := admin.New(c).History(t.Context(), time.Time{})
				if err != nil || !slices.ContainsFunc(history.Events, func(e health.Event) bool { return e.Cause == health.ClockWrong }) {
					t.Fatalf("the events are %v: %v", history.Events, err)
				}
				for _, e := range history.Events {
					if time.Since(e.Time).Abs() > time.Hour {
						t.Errorf("%q is dated %s", e.Message, e.Time)
					}
				}
			})
		})
	}
}

func TestCredentialsGoByTheConfirmedTime(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		leader, follower time.Duration
		later            time.Duration // after which the credentials are used
	}{
		"a follower is ahead":                 {follower: year},
		"the leader has just jumped ahead":    {leader: year},
		"the leader has just jumped back":     {leader: -year},
		"no two clocks agree":                 {leader: year, follower: 2 * year, later: 15 * time.Second},
		"no two agree, and the leader's lags": {leader: -year, follower: year, later: 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				const life = time.Minute
				f := federate(t, 3)
				login := func() admin.Issued {
					token := f.provider.Token(idp.Claims{"sub": "job:1"})
					issued, err := admin.New(f.stranger).LoginWithToken(t.Context(), token, life)
					f.must(nil, err)
					return issued
				}
				leader := inproc.LeaderID(t, f.operator)
				followers := followersOf(leader)
				// use asks the follower first.
				use := func(issued admin.Issued) error {
					config := f.cluster.ClientConfig()
					config.Credential = issued.Text
					config.NameNodes = append([]string{f.cluster.NameNode(followers[0]).URL()}, config.NameNodes...)
					return inproc.NewClient(t, config).MkdirAll(t.Context(), "/s3/logs/a")
				}
				f.must(nil, f.operator.MkdirAll(t.Context(), "/s3/logs"))
				before := login()
				f.cluster.SetClock(leader, test.leader)
				f.cluster.SetClock(followers[0], test.follower)
				time.Sleep(test.later)
				f.expect("a credential from before", "", use(before))
				config := f.cluster.ClientConfig()
				config.Credential = before.Text
				session := clientcore.Of(inproc.NewClient(t, config))
				err := session.NameNodes.DoAt(t.Context(), f.cluster.NameNode(followers[0]).URL(), protocol.GetLeader, rpcleader.Request{})
				f.expect("a call that the follower answers itself", "", err)
				during := login()
				if left := time.Until(during.Expires); (left - life).Abs() > 5*time.Second {
					t.Errorf("a credential for %s lasts %s", life, left)
				}
				f.expect("a new credential", "", use(during))
				time.Sleep(life + 5*time.Second)
				f.expect("an expired credential", dfs.Unauthenticated, use(during))
			})
		})
	}
}

func TestTheWayBackFromATimeThatIsAhead(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		c := runClocked(t, 3)
		c.step(year, "nn1", "nn2", "nn3")
		c.expect(year, false)
		c.step(0, "nn1", "nn2", "nn3")
		if !c.finds(health.ClusterTimeOff) {
			t.Error("the status does not report it")
		}
		if err := c.accept(); err != nil || c.finds(health.ClusterTimeOff) {
			t.Errorf("it is still reported: %v", err)
		}
		c.expect(0, false)
	})
}

// restart stops all NameNodes, and starts them one after the other with their clocks at an offset.
func (c *clockedCluster) restart(offset time.Duration, ids ...dfs.NodeID) {
	c.t.Helper()
	for _, id := range ids {
		if err := c.Stop(id); err != nil {
			c.t.Fatal(err)
		}
	}
	for _, id := range ids {
		c.SetClock(id, offset)
		if err := c.Start(c.t.Context(), id); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
	}
}

// A lone NameNode cannot tell the holidays from a wrong clock. Either way it dates new files by its
// clock, and neither deletes by age nor ends a lock.
func TestALoneNameNodeWhoseClockHasJumped(t *testing.T) {
	const away = 10 * 24 * time.Hour
	jump := func(t *testing.T) *clockedCluster {
		c := runClocked(t, 1)
		if err := c.client.Mkdir(t.Context(), "/locked"); err != nil {
			t.Fatal(err)
		}
		bucket := c.client.Bucket("/locked")
		if err := errors.Join(bucket.SetVersioning(t.Context(), true), bucket.SetObjectLock(t.Context(), client.DefaultRetention{Mode: dfs.Compliance, Days: 1})); err != nil {
			t.Fatal(err)
		}
		inproc.Put(t, c.client, "/locked/before", []byte("f"))
		for range 2 { // the second start finds the new time in the state
			c.restart(away, "nn1")
			c.expect(away, true)
			if !c.finds(health.ClusterTimeOff) {
				t.Error("the status does not report it")
			}
		}
		inproc.Put(t, c.client, "/locked/after", []byte("f"))
		if c.destroys("before") {
			t.Error("a retention has ended by a doubtful time")
		}
		return c
	}
	t.Parallel()
	t.Run("the operator accepts it", func(t *testing.T) {
		virtual.Parallel(t, func(t *testing.T) {
			c := jump(t)
			if err := c.accept(); err != nil || c.finds(health.ClusterTimeOff) {
				t.Fatalf("it is still reported: %v", err)
			}
			if !c.destroys("before") || c.destroys("after") {
				t.Error("the old retention holds, or the new one has ended")
			}
		})
	})
	t.Run("the clock is corrected", func(t *testing.T) {
		virtual.Parallel(t, func(t *testing.T) {
			c := jump(t)
			c.step(0, "nn1")
			c.expect(0, true)
			if c.finds(health.ClusterTimeOff) || c.destroys("before") {
				t.Error("it is still reported, or a retention has ended")
			}
		})
	})
}

// Two voters of three cannot outvote each other. After an outage of all, the later clock dates new
// files, since the other may have stood still. While one of them has kept running, it knows better.
func TestTwoOfThreeClocksDisagree(t *testing.T) {
	const away = 10 * 24 * time.Hour
	t.Parallel()
	for name, test := range map[string]struct {
		stopped []dfs.NodeID
		later   dfs.NodeID
		want    time.Duration
	}{
		"the first has stood still":  {[]dfs.NodeID{"nn1", "nn2"}, "nn2", away},
		"the second has stood still": {[]dfs.NodeID{"nn1", "nn2"}, "nn1", away},
		"one restarts ahead":         {[]dfs.NodeID{"nn2"}, "nn2", 0},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				c := runClocked(t, 3)
				// "A NameNode counts as just returned until it has announced itself to a leader" (docs/decisions/0046-cluster-time.md).
				time.Sleep(5 * time.Second)
				for _, id := range append(test.stopped, "nn3") {
					if err := c.Stop(id); err != nil {
						t.Fatal(err)
					}
				}
				c.SetClock(test.later, away)
				for _, id := range test.stopped {
					if err := c.Start(t.Context(), id); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(30 * time.Second)
				c.expect(test.want, true)
			})
		})
	}
}

// destroys tells whether the current version of a key in /locked can be deleted for good.
func (c *clockedCluster) destroys(key string) bool {
	c.t.Helper()
	bucket := c.client.Bucket("/locked")
	object, err := bucket.Stat(c.t.Context(), key, "")
	if err == nil {
		_, err = bucket.Delete(c.t.Context(), key, client.DeleteObjectOptions{VersionID: object.VersionID})
	}
	if err != nil && dfs.CodeOf(err) != dfs.Retained {
		c.t.Fatal(err)
	}
	return err == nil
}

func TestAClusterThatWasOffOvernightHasFreshBackups(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		backups := t.TempDir()
		c := &clockedCluster{t: t}
		c.Cluster, c.client = inproc.Run(t, 3, 0, inproc.OnNameNodes(func(config *namenode.Config) {
			config.BackupDir = backups
			config.SnapshotThreshold = 1
			config.SnapshotInterval = time.Second
		}))
		time.Sleep(10 * time.Second)
		if err := c.client.Mkdir(t.Context(), "/late"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		expectFresh := func(after string) {
			status, err := admin.New(c.client).Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range status.NameNodes {
				if age := status.Time.Sub(n.Backup.At); age > time.Minute {
					t.Errorf("after %s, the newest backup of %s is %s old", after, n.ID, age)
				}
			}
		}
		c.restart(12*time.Hour, "nn1", "nn2", "nn3")
		expectFresh("a restart")
		c.step(24*time.Hour, "nn1", "nn2", "nn3")
		expectFresh("a suspension")
	})
}
