package capacity

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestHolds(t *testing.T) {
	for _, test := range []struct {
		racks   Racks
		perRack int
		want    int64
	}{
		{Racks{"": {100, 100}}, 9, 0},
		{Racks{"": {100, 100, 10}}, 9, 20},
		{Racks{"": {900, 100, 50, 50}}, 9, 200},
		{Racks{"a": {100, 100}, "b": {100, 100}}, 1, 0},
		{Racks{"a": {100, 100}, "b": {100, 100}, "c": {30, 20}}, 1, 100},
	} {
		if got := test.racks.Holds(2, 1, test.perRack); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
	}
}

func TestCanSpan(t *testing.T) {
	for racks, want := range map[string]bool{"aaabbb": true, "aaaabb": true, "aaaaaabbbbbb": true, "aaaaaab": false, "aaaaaabb": false, "aaaaaabbcc": true} {
		nodes := make(Racks)
		for _, rack := range racks {
			nodes.Add(string(rack), 1<<44)
		}
		if got := nodes.CanSpan(8, 2); got != want {
			t.Errorf("%s: %v", racks, got)
		}
	}
}

func TestFits(t *testing.T) {
	for name, test := range map[string]struct {
		racks                 Racks
		data, parity, perRack int
		want                  Fit
	}{
		"three replicas":          {Racks{"": {300, 300, 300}}, 1, 2, NoLimit, Fit{300, 1, 2}},
		"too few nodes for those": {Racks{"": {300}}, 1, 2, NoLimit, Fit{300, 1, 0}},
		"a code":                  {Racks{"": {300, 300, 300}}, 2, 1, NoLimit, Fit{600, 2, 1}},
		"too few nodes for it":    {Racks{"": {300, 300, 300, 300, 300}}, 4, 2, NoLimit, Fit{900, 3, 2}},
		"too few racks for it":    {Racks{"a": {300, 300}, "b": {300, 300}, "c": {300, 300}}, 4, 1, 1, Fit{1200, 2, 1}},
		"one node is full":        {Racks{"": {300, 300, 0}}, 2, 1, NoLimit, Fit{300, 2, 1}},
		"no node":                 {Racks{}, 2, 1, NoLimit, Fit{0, 2, 1}},
	} {
		if got := test.racks.Fits(test.data, test.parity, test.perRack); got != test.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Chunks are stored while the sum without remainders says that they fit. Some disk must take each.
func TestWhatIsLeftWithoutRemaindersCanBeWritten(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		free := make([]int64, 1+random.IntN(6))
		for i := range free {
			free[i] = random.Int64N(4 * chunkOnDisk)
		}
		for {
			usable := -Remainders(free)
			for _, bytes := range free {
				usable += bytes
			}
			size := chunkOnDisk - random.Int64N(2)*random.Int64N(chunkOnDisk)
			disk := slices.IndexFunc(free, func(bytes int64) bool { return bytes >= size })
			if (usable >= size) != (disk >= 0) {
				t.Fatalf("seed %d: of %v, %d bytes count as free for a chunk of %d", seed, free, usable, size)
			}
			if disk < 0 {
				break
			}
			free[disk] -= size
		}
	}
}

func TestCodingKeepsRoomToWorkIn(t *testing.T) {
	for _, test := range []struct{ nodes, chunksOfANode, data, want int64 }{
		{3, 10, 2, 16}, {3, 10, 1, 15}, {3, 2, 2, 3},
		{6, 10, 2, 32}, {12, 10, 2, 72}, // more DataNodes than two stripes have keep no more
	} {
		racks := Racks{"": slices.Repeat([]int64{test.chunksOfANode * defaultChunk}, int(test.nodes))}
		if fit := racks.Writable(int(test.data), 1, NoLimit); fit != (Fit{test.want * defaultChunk, int(test.data), 1}) {
			t.Errorf("%+v: %+v", test, fit)
		}
	}
}

func TestAChunkNeedsRoomForItsChecksums(t *testing.T) {
	for free, want := range map[int64]int64{-1: 0, 4 << 20: 0, 8 << 20: 4 << 20, 11 << 20: 8 << 20} {
		if got := wholeChunks(free); got != want {
			t.Errorf("%d free bytes are said to hold %d, want %d", free, got, want)
		}
	}
}

// Placement would refuse even a small file here, so nothing may be promised.
func TestRemaindersOfDataNodesAreNotOffered(t *testing.T) {
	nodes := slices.Repeat([]Node{{State: "up", Writable: true, Free: 3 << 20}}, 5)
	if fit := Offered(nodes).Fits(1, 2, NoLimit); fit.Bytes != 0 {
		t.Errorf("%d bytes are said to fit", fit.Bytes)
	}
	nodes = slices.Repeat([]Node{{State: "up", Writable: true, Free: 11 << 20}}, 3)
	if fit := Offered(nodes).Fits(1, 2, NoLimit); fit.Bytes != 8<<20 {
		t.Errorf("%d bytes are said to fit, and not two chunks", fit.Bytes)
	}
}
