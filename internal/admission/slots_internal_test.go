package admission

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// takeAll takes places for an address until it is refused, and returns how many.
func takeAll(t *testing.T, p *Slots, address string) int {
	t.Helper()
	for taken := 0; ; taken++ {
		if err := p.Take(address); err != nil {
			if dfs.CodeOf(err) != dfs.OverLimit {
				t.Fatal(err)
			}
			return taken
		}
	}
}

func TestPlacesAreShared(t *testing.T) {
	p := NewSlots("calls", 64)
	if got := takeAll(t, p, "a"); got != 48 {
		t.Errorf("one address alone got %d of 64 places", got)
	}
	if got := takeAll(t, p, "b"); got < 8 {
		t.Errorf("a second address got %d of what the first left", got)
	}
	if err := p.Take("c"); err != nil {
		t.Errorf("one who holds nothing: %v", err)
	}
	for range 48 {
		p.Give("a")
	}
	if got := takeAll(t, p, "a"); got < 20 {
		t.Errorf("it got %d places of those that it had given back", got)
	}
}

func TestPlacesNeverExceedTheirCount(t *testing.T) {
	for _, count := range []int{1, 2, 3, 5} {
		p := NewSlots("calls", count)
		taken := 0
		for i := range 100 {
			if p.Take(fmt.Sprint(i)) == nil {
				taken++
			}
		}
		if taken != count || p.Taken() != count || p.Refused() != uint64(100-count) {
			t.Errorf("of %d places %d were taken; %d, and %d refusals, are said", count, taken, p.Taken(), p.Refused())
		}
	}
}

func TestRefusalsSayWhatIsFull(t *testing.T) {
	p := NewSlots("client requests", 4)
	takeAll(t, p, "a")
	if err := p.Take("a"); err == nil || !strings.Contains(err.Error(), "3 of 4 client requests are being served, 3 of them for your address") {
		t.Error(err)
	}
	if err := p.Take("b"); err != nil {
		t.Error(err)
	}
	if err := p.Take("c"); err == nil || !strings.Contains(err.Error(), "4 client requests are being served, which is the limit") {
		t.Error(err)
	}
}

// waitFor begins to wait for a slot, and returns when the slot is waited for.
func waitFor(t *testing.T, ctx context.Context, p *Slots, address string) <-chan error {
	t.Helper()
	p.mu.Lock()
	before := p.waiting
	p.mu.Unlock()
	ended := make(chan error, 1)
	go func() { ended <- p.Wait(ctx, address, timeout) }()
	virtual.Eventually(t, "it waits", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.waiting > before
	})
	return ended
}

func TestPlacesGoToWhoHoldsFewest(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := NewSlots("calls", 4)
		for _, address := range []string{"a", "a", "a", "b"} {
			if err := p.Take(address); err != nil {
				t.Fatal(err)
			}
		}
		first, second := waitFor(t, t.Context(), p, "a"), waitFor(t, t.Context(), p, "a")
		other := waitFor(t, t.Context(), p, "c")
		p.Give("b")
		select {
		case err := <-other:
			if err != nil {
				t.Fatalf("the place did not go to the address that holds fewest: %v", err)
			}
		case <-first:
			t.Fatal("the place went to the address that holds most")
		}
		p.Give("a")
		if err := <-first; err != nil {
			t.Error(err)
		}
		select {
		case err := <-second:
			t.Errorf("the second of the address came before its turn: %v", err)
		default:
		}
		p.Give("a")
		if err := <-second; err != nil {
			t.Error(err)
		}
		if p.Taken() != 4 {
			t.Errorf("%d places are taken", p.Taken())
		}
	})
}

func TestWaitingIsBounded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := NewSlots("calls", 1)
		if err := p.Take("a"); err != nil {
			t.Fatal(err)
		}
		if err := p.Wait(t.Context(), "b", time.Millisecond); dfs.CodeOf(err) != dfs.OverLimit {
			t.Errorf("after its patience: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := waitFor(t, ctx, p, "b")
		cancel()
		if err := <-ended; dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("when the caller has gone: %v", err)
		}
		ctx, cancel = context.WithCancel(t.Context())
		var all []<-chan error
		for range share {
			all = append(all, waitFor(t, ctx, p, "b"))
		}
		if err := p.Wait(ctx, "b", timeout); dfs.CodeOf(err) != dfs.OverLimit {
			t.Errorf("more of one address than may wait: %v", err)
		}
		cancel()
		for _, ended := range all {
			<-ended
		}
		if len(p.queues) != 0 || p.waiting != 0 {
			t.Errorf("%d queues and %d who wait are left", len(p.queues), p.waiting)
		}
	})
}

// TestPlacesComeBack has many take, wait and give at the same time.
func TestPlacesComeBack(t *testing.T) {
	p := NewSlots("calls", 3)
	var inside, most int
	var mu sync.Mutex
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			address := fmt.Sprint(i % 3)
			random := rand.New(rand.NewPCG(1, uint64(i)))
			for range 300 {
				if p.Wait(t.Context(), address, time.Duration(random.IntN(2000))*time.Microsecond) != nil {
					continue
				}
				mu.Lock()
				inside++
				most = max(most, inside)
				mu.Unlock()
				time.Sleep(time.Duration(random.IntN(100)) * time.Microsecond)
				mu.Lock()
				inside--
				mu.Unlock()
				p.Give(address)
			}
		})
	}
	all.Wait()
	if most > 3 || p.Taken() != 0 || p.waiting != 0 || p.held["0"]+p.held["1"]+p.held["2"] != 0 || len(p.queues) != 0 {
		t.Errorf("%d at once; %d taken, %d waiting, %v, %v", most, p.Taken(), p.waiting, p.held, p.queues)
	}
}

// TestAddressesAreForgotten: the table of who holds places does not grow with who came.
func TestAddressesAreForgotten(t *testing.T) {
	p := NewSlots("calls", 4)
	for i := range 10_000 {
		address := fmt.Sprint(i)
		if err := p.Take(address); err != nil {
			t.Fatal(err)
		}
		p.Give(address)
	}
	if len(p.held) > remembered+4 {
		t.Errorf("%d addresses are remembered", len(p.held))
	}
}

func TestAddress(t *testing.T) {
	for remote, want := range map[string]string{"127.0.0.1:80": "127.0.0.1", "[::1]:80": "[::1]", "": "", "pipe": "pipe"} {
		if got := Address(remote); got != want {
			t.Errorf("%q: %q", remote, got)
		}
	}
}

func BenchmarkTake(b *testing.B) {
	p := NewSlots("calls", 4096)
	b.ReportAllocs()
	for b.Loop() {
		if err := p.Take("127.0.0.1"); err != nil {
			b.Fatal(err)
		}
		p.Give("127.0.0.1")
	}
}
