package health

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Trash is what deleted files take until they expire. No quota bounds it.
type Trash struct {
	Bytes int64        `json:"bytes"`
	Keys  []TrashShare `json:"keys,omitempty"` // those with the most, the largest first
}

// TrashShare is what one key has moved to the trash.
type TrashShare struct {
	Key   string `json:"key"` // "" for the cluster's secret and for lifecycle rules
	Bytes int64  `json:"bytes"`
}

// TrashOf adds up the bytes that each access key has in the trash, and names the three keys with the most.
func TrashOf[Key ~string](shares iter.Seq2[Key, int64]) (t Trash) {
	const named = 3
	for key, bytes := range shares {
		t.Bytes += bytes
		t.Keys = append(t.Keys, TrashShare{string(key), bytes})
		slices.SortStableFunc(t.Keys, func(a, b TrashShare) int { return cmp.Compare(b.Bytes, a.Bytes) })
		t.Keys = t.Keys[:min(named, len(t.Keys))]
	}
	return t
}

// String is like "5.0 MiB (alice 3.0 MiB, bob 2.0 MiB)".
func (t Trash) String() string {
	var shares []string
	for _, share := range t.Keys {
		shares = append(shares, cmp.Or(share.Key, "the operator")+" "+Size(share.Bytes))
	}
	return fmt.Sprintf("%s (%s)", Size(t.Bytes), strings.Join(shares, ", "))
}
