package striping

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/repair"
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

		w.write("/d/g", 48*chunkSize)
		w.settle()
		healthy := repair.Survey(repair.ViewOf(w.state()), 0, nil).Healthy()
		if w.done["*fsm.DissolveStripe"] > 0 || w.used() > 123*chunkSize || !healthy {
			t.Errorf("rack %s, healthy %v: %s", rack, healthy, w)
		}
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
	w.settle()
	w.wantWaiting("/d", "no_space")
	w.must(&fsm.RaiseLevel{Level: fsm.MaxLevel, Needs: "x"})
	w.settle()
	w.want("4+2:6", 2, 1.5)
	w.wantWaiting("/d")
}
