package leader

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

func TestSurveyRest(t *testing.T) {
	c := DefaultConfig()
	for _, test := range []struct{ took, rest time.Duration }{
		{0, c.SurveyPause},
		{c.SurveyPause / surveyShare, c.SurveyPause},
		{time.Second, surveyShare * time.Second},
		{time.Hour, c.SurveyAnyway}, // the process was stopped meanwhile
	} {
		if rest := c.surveyRest(test.took); rest != test.rest {
			t.Errorf("after a survey of %s: %s, want %s", test.took, rest, test.rest)
		}
	}
}

func TestRefillBudget(t *testing.T) {
	const cost = time.Millisecond
	var budget refillBudget
	began := time.Now()
	now := began
	for range refillBurst / (refillShare * cost) {
		if !budget.allows(now) {
			t.Fatalf("refused after %s of a burst", now.Sub(began))
		}
		budget.spend(now, cost)
		now = now.Add(cost)
	}

	var spent time.Duration
	for began = now; now.Sub(began) < time.Minute; now = now.Add(cost) {
		if budget.allows(now) {
			budget.spend(now, cost)
			spent += cost
		}
	}
	if share := time.Minute / refillShare; (spent - share).Abs() > refillBurst {
		t.Errorf("refills that are asked for all the time took %s of a minute, want %s", spent, share)
	}

	budget.spend(now, time.Hour)
	if !budget.allows(now.Add(time.Hour)) {
		t.Error("a process that was stopped for an hour in a refill makes none when it goes on")
	}
}

// A target that finds out that its disk is full, or is started anew, does not make its
// copy: another is told to, long before the first would be overdue.
func TestFullTargetIsGivenUp(t *testing.T) {
	for name, change := range map[string]func(*fsm.NodeReport){
		"full":         func(says *fsm.NodeReport) { says.Writable, says.Free = false, 0 },
		"started anew": restart,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := lead(t, nil)
				nodes := l.start("dn1", "dn2", "dn3", "dn4", "dn5")
				chunk := l.put("/f", nodes[:3]...)
				first, second := nodes[3], nodes[4]
				first.rest()
				second.rest()
				nodes[0].stop()
				l.until("an order arrives", l.settings().Duration(clusterconfig.DownAfter)+5*time.Second, func() bool { return len(first.told())+len(second.told()) > 0 })
				if len(first.told()) == 0 {
					first, second = second, first
				}
				if len(second.told()) > 0 {
					t.Errorf("both are told to make the copy: %+v, %+v", first.told(), second.told())
				}
				first.change(change)
				l.until("another is told to make the copy", 5*time.Second, func() bool { return len(second.told()) > 0 })
				for _, command := range append(first.told(), second.told()...) {
					if command.Kind != protocol.CommandCopy || command.Chunk != chunk {
						t.Errorf("%+v", command)
					}
				}
			})
		})
	}
}

// DataNodes that report their copies at the same moment all get new orders.
func TestRefillsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, func(c *setup) { c.Copies = repair.Limits{PerTarget: 1, PerSource: 4, InCluster: 4, TargetBytes: 1} })
		nodes := l.start("dn1", "dn2", "dn3", "dn4", "dn5")
		for _, path := range []string{"/a", "/b", "/c", "/d"} {
			l.put(path, nodes[:3]...)
		}
		targets := nodes[3:]
		for _, n := range targets {
			n.rest()
		}
		nodes[0].stop()
		l.until("both have an order", l.settings().Duration(clusterconfig.DownAfter)+5*time.Second, func() bool { return len(targets[0].told())+len(targets[1].told()) == 2 })
		synctest.Wait()
		for _, n := range targets {
			n.hold(n.told()[0].Chunk)
			l.heartbeat(t.Context(), n)
			l.Repair.Refill()
			l.heartbeat(t.Context(), n)
			if commands := n.told(); len(commands) != 2 {
				t.Errorf("%s has reported its copy and is told %+v", n.id, commands)
			}
		}
	})
}

// The others report sooner while a DataNode is suspect: its repair is to begin at once.
func TestBeatOfSuspicion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		nodes := l.start("dn1", "dn2", "dn3", "dn4")
		if beat := l.Beat(); beat != l.config.HeartbeatInterval {
			t.Errorf("while all are up: %s", beat)
		}
		nodes[0].stop()
		l.until("it is suspect", l.settings().Duration(clusterconfig.DownAfter), func() bool { return l.node("dn1").Liveness == fsm.Suspect })
		if beat := l.Beat(); beat != l.config.RepairBeat {
			t.Errorf("while one is suspect: %s", beat)
		}
		l.until("nothing is left to repair", 2*l.settings().Duration(clusterconfig.DownAfter), func() bool { return l.Beat() == l.config.HeartbeatInterval })
	})
}

func TestADataNodeIsNewlyDownUntilTheNextSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		nodes := l.start("dn1", "dn2", "dn3")
		l.put("/f", nodes...)
		l.until("it is surveyed", time.Minute, func() bool { return l.Repair.Outlook().Report != nil })
		nodes[0].stop()
		synctest.Wait()
		l.apply(&fsm.SetLiveness{Nodes: []fsm.NodeLiveness{{Node: l.node("dn1").Num, Liveness: fsm.Down}}})
		if outlook := l.Repair.Outlook(); outlook.NewlyDown != 1 {
			t.Errorf("before the survey: %+v", outlook)
		}
		l.until("the survey counts it", time.Minute, func() bool {
			outlook := l.Repair.Outlook()
			return outlook.NewlyDown == 0 && outlook.Report.Under == 1
		})
	})
}

// An empty DataNode beside full ones gets some of what they hold, unless that is not
// wanted.
func TestBalanceMovesChunks(t *testing.T) {
	for _, off := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := lead(t, func(c *setup) { c.set(clusterconfig.Balance, strconv.FormatBool(!off)) })
			nodes := l.start("dn1", "dn2", "dn3")
			for _, path := range []string{"/f1", "/f2", "/f3", "/f4"} {
				l.put(path, nodes...)
			}
			for _, n := range nodes {
				n.change(func(says *fsm.NodeReport) { says.Capacity, says.Used, says.Free = 2<<30, 1<<30, 1<<30 })
			}
			empty := l.start("dn4")[0]
			empty.change(func(says *fsm.NodeReport) { says.Capacity, says.Free = 2<<30, 2<<30 })
			empty.rest()
			time.Sleep(30 * time.Second)
			copies := 0
			for _, command := range empty.told() {
				if command.Kind == protocol.CommandCopy {
					copies++
				}
			}
			if plans := l.Repair.Plans(l.fakeGroup.Freeze(), new(repair.View)); off != (copies == 0) || len(plans.Copies) != copies {
				t.Errorf("balancing is off: %t; %d copies were ordered, and shown are %+v", off, copies, plans.Copies)
			}
			for _, n := range nodes {
				for _, command := range n.told() {
					if command.Kind != protocol.CommandTrim {
						t.Errorf("a full one is told: %+v", command)
					}
				}
			}
		})
	}
}

// A DataNode is emptied while another, which has nothing to do with it, is started
// again and again.
func TestDrainBesideRestlessNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, func(c *setup) { c.set(clusterconfig.TrimDelay, "3s") }) // longer than between two starts
		nodes := l.start("dn1", "dn2", "dn3", "dn4", "dn5")
		for i := range 10 {
			l.put("/f"+string(rune('0'+i)), nodes[i%4], nodes[(i+1)%4], nodes[(i+2)%4])
		}
		nodes[4].change(func(says *fsm.NodeReport) { says.Writable = false })
		l.until("it has said that it takes nothing", 5*time.Second, func() bool { return !l.node("dn5").Writable })
		if _, err := l.Services.Change(t.Context(), "dn2", func(fsm.Service) fsm.Service { return fsm.Draining }, fsm.RequestInfo{}); err != nil {
			t.Fatal(err)
		}
		l.until("dn2 is drained", time.Minute, func() bool {
			nodes[4].change(restart)
			return l.node("dn2").Service == fsm.Drained
		})
	})
}

// An upload that was begun before may finish; until then the DataNode is not empty.
func TestDrainWaitsForUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, nil)
		l.start("dn1", "dn2")
		upload := l.apply(&fsm.BeginUpload{Path: pathOf("/open"), Replication: 1, ChunkSize: dfs.MinChunkSize, Targets: [][]fsm.NodeNum{{l.node("dn1").Num}}})
		for _, id := range []dfs.NodeID{"dn1", "dn2"} {
			if _, err := l.Services.Change(t.Context(), id, func(fsm.Service) fsm.Service { return fsm.Draining }, fsm.RequestInfo{}); err != nil {
				t.Fatal(err)
			}
		}
		l.until("the one without upload is drained", 5*time.Second, func() bool { return l.node("dn2").Service == fsm.Drained })
		time.Sleep(5 * time.Second)
		if l.node("dn1").Service != fsm.Draining {
			t.Error("an upload is to put a chunk on the one that is drained")
		}
		l.apply(&fsm.AbortUpload{Upload: upload.Upload})
		l.until("the other is drained, too", 5*time.Second, func() bool { return l.node("dn1").Service == fsm.Drained })
	})
}

// What an upload has stored is garbage when it has expired.
func TestExpiredUploadIsReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := lead(t, func(c *setup) {
			c.set(clusterconfig.ReclaimGrace, "0")
			c.set(clusterconfig.UploadExpiry, "5m")
		})
		node := l.start("dn1")[0]
		upload := l.apply(&fsm.BeginUpload{Path: pathOf("/f"), Replication: 1, ChunkSize: dfs.MinChunkSize, Targets: [][]fsm.NodeNum{{1}}})
		node.hold(upload.First)
		time.Sleep(l.settings().Duration(clusterconfig.UploadExpiry) - time.Second)
		if !node.holds(upload.First) {
			t.Error("it was deleted before the upload had expired")
		}
		l.until("it is deleted", 2*expiryTick+l.config.HeartbeatInterval, func() bool { return !node.holds(upload.First) })
	})
}
