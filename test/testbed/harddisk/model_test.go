package harddisk

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
)

func TestModelIsLikeAHardDisk(t *testing.T) {
	const requests = 3200
	randomly := func(do func(m *model, offset, length int64)) func(*model, *rand.Rand, int64) {
		return func(m *model, random *rand.Rand, _ int64) { do(m, random.Int64N(Size), 4096) }
	}
	for name, test := range map[string]struct {
		callers     int
		do          func(m *model, random *rand.Rand, i int64)
		least, most float64 // requests a second
		flushes     int64
	}{
		"random reads":       {1, randomly((*model).read), 75, 90, 0},
		"with a queue":       {32, randomly((*model).read), 160, 220, 0},
		"megabytes in order": {1, func(m *model, _ *rand.Rand, i int64) { m.read(i*1e6, 1e6) }, 199, 201, 0},
		"cached writes":      {1, randomly((*model).write), 220, 600, 0},
		"flushed writes":     {1, randomly(func(m *model, offset, length int64) { m.write(offset, length); m.flush() }), 75, 90, requests},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel()
			go m.run()
			defer m.stop()
			m.setTimed(true)
			var callers sync.WaitGroup
			for caller := range test.callers {
				callers.Go(func() {
					random := rand.New(rand.NewPCG(1, uint64(caller)))
					for i := range int64(requests / test.callers) {
						test.do(m, random, i)
					}
				})
			}
			callers.Wait()
			counts := m.setTimed(false)
			if rate := requests / counts.Busy.Seconds(); rate < test.least || rate > test.most || counts.Flushes != test.flushes {
				t.Errorf("%s: %.0f a second, %+v", name, rate, counts)
			}
		})
	}
}
