package download

import (
	"testing"
	"time"
)

func TestLastBufferIsForReadersWhoWait(t *testing.T) {
	type spell struct {
		pieces      int
		waits, uses time.Duration // for each
	}
	const ms = time.Millisecond
	for _, c := range []struct {
		name          string
		pieces        int
		spells        []spell
		allowed, want int
	}{
		{"a short stream", longStream, []spell{{40, 0, ms}}, 4, 4},
		{"a long one begins with one less", 1000, nil, 4, 3},
		{"its first pieces do not decide", 1000, []spell{{firstPieces, ms, 0}}, 4, 3},
		{"a reader that only waits", 1000, []spell{{firstPieces + 1, ms, 0}}, 4, 4},
		{"a slow reader", 1000, []spell{{100, ms, 5 * ms}}, 4, 3},
		{"the wait for the first piece does not count", 1000, []spell{{1, time.Minute, ms}, {100, 0, ms}}, 4, 3},
		{"DataNodes that become slow", 1000, []spell{{100, 0, ms}, {100, 5 * ms, ms}}, 4, 4},
		{"a reader that becomes slow", 1000, []spell{{20, ms, 0}, {100, 0, ms}}, 4, 3},
		{"few buffers are all used", 1000, []spell{{100, 0, ms}}, 3, 3},
	} {
		var a appetite
		a.expect(c.pieces)
		now := time.Unix(1, 0)
		for _, s := range c.spells {
			for range s.pieces {
				a.recordWait(now, now.Add(s.waits))
				now = now.Add(s.waits + s.uses)
			}
		}
		if got := a.usefulBuffers(c.allowed); got != c.want {
			t.Errorf("%s: %d of %d buffers are used, want %d", c.name, got, c.allowed, c.want)
		}
	}
}
