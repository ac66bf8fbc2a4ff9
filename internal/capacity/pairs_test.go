package capacity

import "testing"

func TestPairRoom(t *testing.T) {
	for _, test := range []struct {
		free []int64
		want int64
	}{{nil, 0}, {[]int64{100}, 0}, {[]int64{100, 100}, 200}, {[]int64{100, 10, 0, -5}, 20}, {[]int64{40, 40, 40}, 120}} {
		if got := PairSpace(test.free); got != test.want {
			t.Errorf("%v: %d, not %d", test.free, got, test.want)
		}
	}
}

func TestWritableInPairs(t *testing.T) {
	const free = 1 << 40
	even := Node{State: "up", Writable: true, Free: free, Slots: 2, PairSpace: free}
	single, uneven := even, even
	single.Slots = 1
	uneven.PairSpace = free / 5
	for name, test := range map[string]struct {
		nodes        []Node
		data, parity int
		wantData     int
		share        float64 // of the free bytes of one node
	}{
		"three servers":       {[]Node{even, even, even}, 4, 2, 4, 2},
		"one has one disk":    {[]Node{even, even, single}, 4, 2, 3, 1.5},
		"one disk is emptier": {[]Node{uneven, uneven, uneven}, 4, 2, 4, 1},
		"one parity shard":    {[]Node{even, even, even}, 4, 1, 2, 2},
		"too few for M":       {[]Node{even, even, even}, 3, 3, 1, 1},
		"enough servers":      {[]Node{even, even, even, even}, 2, 2, 2, 2},
	} {
		fit := WritableInPairs(test.nodes, test.data, test.parity, NoLimit)
		if share := float64(fit.Bytes) / free; fit.Data != test.wantData || share > test.share || share < 0.99*test.share {
			t.Errorf("%s: %d+%d holds %.3f times a node", name, fit.Data, fit.Parity, share)
		}
	}
}
