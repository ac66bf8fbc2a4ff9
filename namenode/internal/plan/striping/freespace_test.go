package striping

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

func (w *world) breakDisk(d *disk) {
	clear(d.chunks)
	d.capacity, d.reserve = 0, 0
	d.broken = w.now
	w.report()
}

// fillUp leaves the disks nothing but a reserve for one chunk.
func (w *world) fillUp() {
	for _, d := range w.disks {
		d.capacity = d.used()
		d.reserve = chunkSize * 3 / 2
	}
	w.report()
}

func TestASmallNodeOrRackDissolvesNothing(t *testing.T) {
	for _, rack := range []string{"a", "b"} {
		w := codedWorld(t, strings.Split("a,a,a,a,a", ",")...)
		w.addNode(rack)
		w.disks[5].capacity = 4 * chunkSize
		w.report()
		w.settle()
		w.want("3+2:8", 2, 1.666)
		w.wantWaiting("/d", "narrow")
		if got := w.account("/d").Prevailing.String(); got != "3+2" {
			t.Errorf("%s is said to be in use", got)
		}

		w.write("/d/g", 48*chunkSize)
		w.settle()
		healthy := repair.Survey(repair.ViewOf(w.state()), 0, nil).Healthy()
		if w.done["*fsm.DissolveStripe"] > 0 || w.used() > 123*chunkSize || !healthy {
			t.Errorf("rack %s, healthy %v: %s", rack, healthy, w)
		}
	}
}

// exposed returns the chunks that the loss of a rack makes unreadable, or whose stripes it breaks.
func (w *world) exposed(rack string) (chunks []dfs.ChunkID) {
	s := w.state()
	for _, n := range s.Nodes() {
		if d := w.disks[n.Num-1]; n.Rack == rack && !d.down {
			d.down = true
			defer func() { d.down = false }()
		}
	}
	survives := func(id dfs.ChunkID) bool { return w.holdersOf(id) != 0 }
	for file := range s.Walk {
		for _, c := range file.Contents {
			safe := survives(c.ID)
			if stripe := s.StripeOf(c.ID); stripe != nil {
				lost := slices.DeleteFunc(slices.Clone(stripe.Shards()), survives)
				safe = len(lost) <= int(stripe.Parity)
			}
			if !safe {
				chunks = append(chunks, c.ID)
			}
		}
	}
	return chunks
}

func TestStripesReturnToTheSmallRack(t *testing.T) {
	w := codedWorld(t, strings.Split("aaaaaabb", "")...)
	w.breakDisk(w.disks[7])
	w.settle()
	w.now = w.now.Add(recodeAfter)
	w.settle()
	w.addNode("b")
	w.settle()
	if exposed := w.exposed("a"); len(exposed) > 0 {
		t.Errorf("%d chunks exposed: %s", len(exposed), w)
	}
}

func TestFilesKeepSurvivingTheLargeRack(t *testing.T) {
	for racks, form := range map[string]string{"aaaaaab": "3", "aaaaaabb": "2+2"} {
		w := codedWorld(t, strings.Split(racks, "")...)
		w.addNode("a")
		w.must(&fsm.SetService{Node: 1, Service: fsm.Draining})
		w.settle()
		if got := w.account("/d").Prevailing.String(); got != form || len(w.exposed("a")) > 0 || w.disks[0].used() > 0 {
			t.Fatalf("%s: %s in use, %d chunks exposed: %s", racks, got, len(w.exposed("a")), w)
		}

		for _, d := range w.disks[6:len(racks)] {
			d.capacity = d.used()
		}
		w.report()
		w.write("/d/g", 8*chunkSize)
		w.settle()
		if w.codes()["4+2"] != 2 || len(w.exposed("a")) != 8 {
			t.Errorf("%s, with the small rack full: %d chunks exposed: %s", racks, len(w.exposed("a")), w)
		}
	}
}

func TestARackOfOneNodeCostsNoSpace(t *testing.T) {
	w := codedWorld(t, strings.Split("aaaaaa", "")...)
	w.addNode("b")
	w.write("/d/g", 24*chunkSize)
	w.settle()
	w.want("4+2:12", 2, 1.5)
}

// Beside a rack of one node, new chunks survive the loss of the large rack only until they are coded.
// To keep those as replicas that had to wait for room would cost the most space where it is short.
func TestWaitingForRoomChangesNoForm(t *testing.T) {
	for _, waits := range []bool{false, true} {
		w := codedWorld(t, strings.Split("aaaaaa", "")...)
		w.addNode("b")
		w.write("/d/g", 8*chunkSize)
		if waits {
			w.fillUp()
			for _, d := range w.disks {
				d.reserve = 0
			}
			w.report()
			w.settle()
			w.wantWaiting("/d", "no_space") // and not "racks", which would promise that they stay
			if exposed := len(w.exposed("a")); exposed != 24 {
				t.Fatalf("%d chunks are exposed while the new ones are replicas: %s", exposed, w)
			}
			for _, d := range w.disks {
				d.capacity += 100 * chunkSize
			}
			w.report()
		}
		w.settle()
		w.want("4+2:8", 2, 1.5)
	}
}

func TestADeadDiskCountsAsADeadNode(t *testing.T) {
	w := codedWorld(t, make([]string, 6)...)
	w.breakDisk(w.disks[0])
	w.settle()
	w.want("4+2:6", 1, 1.25)
	w.now = w.now.Add(recodeAfter)
	w.settle()
	w.want("3+2:8", 2, 1.666)
}

func TestDeletingFreesFullDisksBeforeEncodeAfter(t *testing.T) {
	for deleted := 1; deleted <= 3; deleted++ {
		w := plainWorld(t, 6)
		w.setPolicy("/d", "redundancy=4+2")
		for i := range 24 {
			w.write(fmt.Sprint("/d/", i), chunkSize)
		}
		w.now = w.now.Add(25 * time.Hour)
		w.settle()
		w.fillUp()
		before := w.used()
		for i := range 24 {
			if i%4 < deleted {
				w.must(&fsm.Delete{Path: w.path(fmt.Sprint("/d/", i))})
			}
		}
		w.settle()
		if w.used() > before-int64(6*deleted)*chunkSize || w.lowestMargin() != 2 || !w.write("/d/new", chunkSize) {
			t.Errorf("%d of each stripe deleted: %s", deleted, w)
		}
	}
}

func TestAPolicyThatCannotFinishDoesNotStart(t *testing.T) {
	w := codedWorld(t, make([]string, 6)...)
	for _, d := range w.disks {
		d.capacity = 11 * chunkSize
	}
	w.report()
	w.setPolicy("/d", "redundancy=3")
	w.settle()
	w.want("4+2:6", 2, 1.5)
	w.wantWaiting("/d", "no_space")
}

// Release 0.6.0 could leave stripes dissolving on full disks.
func TestStripesThatCannotFinishDissolvingAreTakenBack(t *testing.T) {
	w := newWorldAt(t, fsm.PolicyLevel, 1, make([]string, 6)...)
	w.setPolicy("/d", "encode-after=0s redundancy=4+2")
	w.write("/d/f", 24*chunkSize)
	w.settle()
	for stripe := range w.state().Stripes {
		w.must(&fsm.DissolveStripe{Stripe: stripe.ID})
	}
	w.fillUp()
	w.must(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.settle()
	w.want("4+2:6", 2, 1.5)
	w.wantWaiting("/d")
}

// A chunk that a replicated directory shares with a coded one keeps only the coded one waiting.
func TestAReplicatedCopyWaitsForNoCode(t *testing.T) {
	w := plainWorld(t, 4)
	w.setPolicy("/d", "encode-after=0s redundancy=2+1")
	w.setPolicy("/copies", "redundancy=3")
	w.write("/copies/f", 2*chunkSize)
	w.must(&fsm.Copy{From: w.path("/copies/f"), To: w.path("/d/f"), Limit: 1000})
	w.settle()
	w.wantWaiting("/d", "replication")
	w.wantWaiting("/copies")
}

func TestOnlyTheDefaultOfEncodeAfterYieldsWhenSpaceIsShort(t *testing.T) {
	for policy, yields := range map[string]bool{"redundancy=2+1": true, "encode-after=24h0m0s redundancy=2+1": false} {
		w := newWorld(t, 1, "a", "a", "a")
		w.setPolicy("/d", policy)
		w.write("/d/f", 24*chunkSize)
		w.settle()
		w.wantWaiting("/d", "recent")
		var capacity int64
		for _, d := range w.disks {
			d.capacity = d.used() + 3*chunkSize
			capacity += d.capacity
		}
		w.report()
		w.settle()
		if a := w.account("/d"); yields && w.used() > capacity*4/5 || !yields && a.Coded > 0 {
			t.Errorf("%s: %d of %d bytes are in use, and %d coded: %+v", policy, w.used(), capacity, a.Coded, a.Waiting)
		}
	}
}

func TestCodingWaitsForRepairUnlessSpaceIsShort(t *testing.T) {
	w := newWorld(t, 1, "a", "a", "a")
	w.copyHangs = true
	w.setPolicy("/d", "encode-after=0s redundancy=2+1")
	w.write("/d/f", 24*chunkSize)
	w.settle()
	if a := w.account("/d"); a.Coded > 0 {
		t.Errorf("with plenty of space, %d bytes are coded during a repair", a.Coded)
	}
	for _, d := range w.disks {
		d.capacity = d.used() + 3*chunkSize
	}
	w.report()
	w.settle()
	if a := w.account("/d"); a.Coded == 0 {
		t.Errorf("the disks are full, and nothing is coded: %+v", a.Waiting)
	}
}
