package server

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAFullGatewayIsReportedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o overload
		for i, step := range []struct {
			after       time.Duration
			count, want int64
		}{{0, 0, 0}, {time.Hour, 3, 3}, {4 * time.Minute, 5, 5}, {4 * time.Minute, 5, 5}, {time.Minute, 5, 0}, {time.Second, 6, 1}} {
			time.Sleep(step.after)
			if got := o.recent(step.count); got != step.want {
				t.Errorf("step %d: %d; want %d", i, got, step.want)
			}
		}
	})
}
