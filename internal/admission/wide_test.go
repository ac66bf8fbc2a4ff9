package admission_test

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// slowingCaller takes some bytes at once, and the rest at a rate.
type slowingCaller struct {
	http.ResponseWriter
	fast, rate int // bytes, and bytes a second; 0 for none

	deadline     time.Time
	widest, last int // bytes of a write
}

func (c *slowingCaller) SetWriteDeadline(deadline time.Time) error {
	c.deadline = deadline
	return nil
}

func (c *slowingCaller) Write(p []byte) (int, error) {
	c.widest, c.last = max(c.widest, len(p)), len(p)
	if c.fast -= len(p); c.fast >= 0 {
		return len(p), nil
	}
	takes := time.Hour
	if c.rate > 0 {
		takes = time.Duration(len(p)) * time.Second / time.Duration(c.rate)
	}
	left := time.Until(c.deadline)
	if time.Sleep(min(takes, left)); takes > left {
		return 0, os.ErrDeadlineExceeded
	}
	return len(p), nil
}

func TestOnlyFastCallersGetWidePieces(t *testing.T) {
	const narrow, wide, size = 64 << 10, 256 << 10, 8 << 20
	pace := admission.Pace{Idle: 30 * time.Second, Grace: 2 * time.Minute, Rate: 4 << 10, Wide: true}
	for name, test := range map[string]struct {
		fast, rate   int
		widest, last int
		cutAfter     time.Duration // 0 for never
	}{
		"fast":               {fast: size, widest: wide, last: wide},
		"slow":               {fast: 1 << 20, rate: 5 << 10, widest: narrow, last: narrow},
		"fast, then slow":    {fast: 6 << 20, rate: 5 << 10, widest: wide, last: narrow},
		"stalled":            {fast: 1 << 20, widest: narrow, last: narrow, cutAfter: 30 * time.Second},
		"fast, then stalled": {fast: 6 << 20, widest: wide, last: wide, cutAfter: 78 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				caller, began := &slowingCaller{fast: test.fast, rate: test.rate}, time.Now()
				var cutAfter time.Duration
				if _, err := pace.Response(caller).Write(make([]byte, size)); err != nil {
					cutAfter = time.Since(began)
				}
				if caller.widest != test.widest || caller.last != test.last || cutAfter != test.cutAfter {
					t.Errorf("the widest piece has %d bytes and the last %d; cut off after %s", caller.widest, caller.last, cutAfter)
				}
			})
		})
	}
}
