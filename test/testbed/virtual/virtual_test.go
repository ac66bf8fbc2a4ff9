package virtual

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestTimeStartsAtThePresentAndIsVirtual(t *testing.T) {
	present := time.Now()
	Run(t, func(t *testing.T) {
		if now := time.Now(); now.Before(present) || !Active(t) {
			t.Errorf("the bubble begins at %s, before %s; active: %v", now, present, Active(t))
		}
		due := time.Now().Add(time.Minute)
		Eventually(t, "a minute has passed", func() bool { return time.Now().After(due) })
	})
	if Active(t) {
		t.Error("the outer test counts as virtual")
	}
}

func TestAWaitForAMutexIsNamed(t *testing.T) {
	w := &watchdog{}
	var mu sync.Mutex
	mu.Lock()
	var bubble sync.WaitGroup
	bubble.Go(func() {
		Run(t, func(*testing.T) {
			w.follow()
			mu.Lock()
			defer mu.Unlock()
		})
	})
	Eventually(t, "the watchdog sees who stops the clock", func() bool {
		culprits := clockStoppers(w.goroutines())
		return len(culprits) == 1 && strings.Contains(culprits[0], "sync.(*Mutex).Lock")
	})
	mu.Unlock()
	bubble.Wait()
}
