package virtual

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"time"
)

const (
	checkInterval = 10 * time.Second // of real time
	stuckChecks   = 3
)

var (
	// header matches a line like "goroutine 7 [select (durable), synctest bubble 2]:".
	header = regexp.MustCompile(`^goroutine \d+ \[([^,\]]+).*?synctest bubble (\d+)`)
	// blocked matches the states in which a goroutine needs no processor and no disk.
	blocked = regexp.MustCompile(`^(sync\.|synctest\.|chan |select|sleep|IO wait|coroutine)`)
)

type goroutine struct {
	bubble, state, stack string
}

// A watchdog runs in real time beside a bubble. It acts only when no goroutine of the bubble can
// run, so load does not set it off.
type watchdog struct {
	bubble atomic.Value // its number, as a string
	ended  chan struct{}
	done   chan struct{}
}

func startWatchdog(test string) *watchdog {
	w := &watchdog{ended: make(chan struct{}), done: make(chan struct{})}
	go w.run(test)
	return w
}

func (w *watchdog) stop() {
	close(w.ended)
	<-w.done
}

// follow makes the caller's bubble the one that is watched.
func (w *watchdog) follow() { w.bubble.Store(dumpGoroutines(false)[0].bubble) }

func (w *watchdog) run(test string) {
	defer close(w.done)
	for stuck := 0; ; {
		select {
		case <-w.ended:
			return
		case <-time.After(checkInterval):
		}
		culprits := clockStoppers(w.goroutines())
		if len(culprits) == 0 {
			stuck = 0
			continue
		}
		stuck++
		if stuck == stuckChecks {
			panic(fmt.Sprintf("%s: the virtual clock stands still, because these goroutines wait for a mutex, a socket or another bubble:\n\n%s\n",
				test, strings.Join(culprits, "\n\n")))
		}
	}
}

// goroutines returns those of the bubble.
func (w *watchdog) goroutines() []goroutine {
	var own []goroutine
	for _, g := range dumpGoroutines(true) {
		if g.bubble == w.bubble.Load() {
			own = append(own, g)
		}
	}
	return own
}

// clockStoppers returns the stacks of the goroutines that are not durably blocked, unless one still works.
func clockStoppers(goroutines []goroutine) []string {
	var stacks []string
	for _, g := range goroutines {
		if strings.Contains(g.state, "(durable)") {
			continue
		}
		if !blocked.MatchString(g.state) {
			return nil
		}
		stacks = append(stacks, g.stack)
	}
	return stacks
}

// dumpGoroutines returns the caller, or all goroutines, as far as they are in a bubble.
func dumpGoroutines(all bool) []goroutine {
	for size := 64 << 10; ; size *= 4 {
		dump := make([]byte, size)
		if n := runtime.Stack(dump, all); n < size {
			return parseGoroutines(string(dump[:n]))
		}
	}
}

func parseGoroutines(dump string) []goroutine {
	var goroutines []goroutine
	for stack := range strings.SplitSeq(dump, "\n\n") {
		if match := header.FindStringSubmatch(stack); match != nil {
			goroutines = append(goroutines, goroutine{bubble: match[2], state: match[1], stack: stack})
		}
	}
	return goroutines
}
