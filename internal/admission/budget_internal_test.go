package admission

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const mib = 1 << 20

// fill takes bytes by calls of the same size until one is refused.
func fill(t *testing.T, b *Budget, address string, bytes int64) (accounts []Account) {
	t.Helper()
	for {
		a := b.Open(address)
		if err := a.TryTake(bytes); err != nil {
			if dfs.CodeOf(err) != dfs.OverLimit {
				t.Fatal(err)
			}
			return accounts
		}
		if accounts = append(accounts, a); len(accounts) > 20_000 {
			t.Fatal("there is no end of bytes")
		}
	}
}

func TestBudgetIsBounded(t *testing.T) {
	for _, size := range []int64{20 << 10, mib, 64 * mib} {
		for _, bytes := range []int64{exempt, exempt + 1, 10_000, 100_000, mib, 20 * mib} {
			b := NewBudget(size)
			if bytes <= exempt { // costs nothing
				a := b.Open("a")
				if err := a.TryTake(bytes); err != nil || b.Taken() != 0 {
					t.Errorf("%v, %d bytes taken", err, b.Taken())
				}
				continue
			}
			all := append(fill(t, b, "a", bytes), fill(t, b, "b", bytes)...)
			if b.Taken() > size {
				t.Errorf("%d bytes of %d were taken", b.Taken(), size)
			}
			if want := int64(len(all)) * (bytes - exempt); b.Taken() < want {
				t.Errorf("%d bytes are taken by %d calls that hold %d each", b.Taken(), len(all), bytes)
			}
			for i := range all {
				all[i].Close()
			}
			if b.Taken() != 0 || len(b.held) != 0 {
				t.Errorf("%d bytes are left, %v", b.Taken(), b.held)
			}
		}
	}
}

// TestFewBytesGetIn: whoever wants little gets it while others have taken all that
// calls of their size can have, whether they come from the same address or not.
func TestFewBytesGetIn(t *testing.T) {
	for _, large := range []int64{100_000, mib, 8 * mib} {
		for _, address := range []string{"a", "b"} {
			b := NewBudget(64 * mib)
			if len(fill(t, b, "a", large)) == 0 {
				t.Fatalf("not one call of %d bytes", large)
			}
			if got := len(fill(t, b, address, large/20)); got < 10 {
				t.Errorf("after calls of %d bytes, %d of a twentieth get in from %s", large, got, address)
			}
		}
	}
}

// TestLargeCallsLeaveRoom: they are refused while there is still room for many small
// ones, even if each comes from another address.
func TestLargeCallsLeaveRoom(t *testing.T) {
	const large = 100_000
	b := NewBudget(64 * mib)
	for i := 0; ; i++ {
		a := b.Open(fmt.Sprint(i))
		if a.TryTake(large) != nil {
			break
		}
	}
	if left := b.Size() - b.Taken(); left < 10*large || left > 40*large {
		t.Errorf("%d bytes are left for small calls", left)
	}
}

func TestAnAddressHasItsShareOfBytes(t *testing.T) {
	b := NewBudget(64 * mib)
	fill(t, b, "a", mib)
	held := b.Taken()
	if held < 32*mib || held > 49*mib {
		t.Errorf("one address took %d MiB of 64", held/mib)
	}
	if got := fill(t, b, "b", mib); len(got) < 4 {
		t.Errorf("another got in with %d calls of the same size", len(got))
	}
}

func TestBytesThatCanNeverBeHad(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := NewBudget(64 * mib)
		a := b.Open("a")
		began := time.Now()
		err := a.Take(t.Context(), 33*mib)
		if dfs.CodeOf(err) != dfs.OverLimit || !strings.Contains(err.Error(), "the most that one request may use") {
			t.Error(err)
		}
		if time.Since(began) >= budgetTimeout {
			t.Error("it waited for what nobody can give")
		}
	})
}

func TestBytesAreWaitedFor(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := NewBudget(16 * mib)
		first, second := b.Open("a"), b.Open("a")
		if err := first.Take(t.Context(), 6*mib); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- second.Take(t.Context(), 6*mib) }()
		waits := func() bool {
			b.mu.Lock()
			defer b.mu.Unlock()
			return b.freed != nil
		}
		virtual.Eventually(t, "the second waits", waits)
		first.Close()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() { ended <- first.Take(ctx, 6*mib) }()
		virtual.Eventually(t, "the first waits", waits)
		cancel()
		if err := <-ended; dfs.CodeOf(err) != dfs.Unavailable {
			t.Errorf("when the caller has gone: %v", err)
		}
		if err := first.Take(t.Context(), 6*mib); dfs.CodeOf(err) != dfs.OverLimit || b.Refused() != 1 {
			t.Errorf("after its patience: %v, %d refusals", err, b.Refused())
		}
		second.Close()
		if b.Taken() != 0 {
			t.Errorf("%d bytes are left", b.Taken())
		}
	})
}

func TestAccountsGiveBack(t *testing.T) {
	b := NewBudget(16 * mib)
	a := b.Open("a")
	for _, move := range []struct{ take, give int64 }{{1000, 0}, {mib, 0}, {0, mib / 2}, {mib, mib}, {0, 5 * mib}, {100, 0}} {
		if err := a.TryTake(move.take); err != nil {
			t.Fatal(err)
		}
		a.Give(move.give)
		if held := b.Taken(); held < a.Used()-exempt || held > a.Used()+step {
			t.Errorf("after %+v %d bytes are used and %d taken", move, a.Used(), held)
		}
	}
	a.Close()
	a.Close()
	if b.Taken() != 0 {
		t.Errorf("%d bytes are left", b.Taken())
	}
}

func TestMemoryIsGivenBackAfterABurst(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		b := NewBudget(16 * mib)
		ctx, cancel := context.WithCancel(t.Context())
		relieved := make(chan struct{}, 10)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			relieve(ctx, b.eased, nil, 0, 0, func() { relieved <- struct{}{} })
		}()
		small := b.Open("a")
		if err := small.TryTake(mib); err != nil { // less than an eighth
			t.Fatal(err)
		}
		small.Close()
		large := b.Open("a")
		if err := large.TryTake(4 * mib); err != nil {
			t.Fatal(err)
		}
		if len(relieved) != 0 || len(b.eased) != 0 {
			t.Error("memory was given back although there was no burst, or before it was over")
		}
		large.Close()
		select {
		case <-relieved:
		case <-time.After(timeout):
			t.Error("no memory was given back")
		}
		cancel()
		<-ended
		if len(relieved) != 0 {
			t.Error("memory was given back twice for one burst")
		}
	})
}

func TestParseMemory(t *testing.T) {
	for text, want := range map[string]Memory{
		"512MiB": 512 << 20, "2GB": 2e9, "1.5GiB": 3 << 29, "536870912": 512 << 20, " 512 MiB ": 512 << 20, "300000KB": 3e8, "134217728B": 128 << 20,
		"": 0, "0": 0, "-1GiB": 0, "127MiB": 0, "many": 0, "NaN": 0, "1e99": 0, "InfGiB": 0, "MiB": 0, "1XB": 0, "NaN GiB": 0,
		"512mib": 512 << 20, "2G": 2 << 30, "1.073741824e+09": 1 << 30,
	} {
		got, err := ParseMemory(text)
		if got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	if got := Memory(512 << 20).String(); got != "512MiB" {
		t.Error(got)
	}
}

func TestAvailableMemory(t *testing.T) {
	meminfo := "MemTotal:       16000000 kB\nMemFree:        1 kB\n"
	for _, test := range []struct {
		files map[string]string
		want  int64
	}{
		{nil, unknownMemory},
		{map[string]string{"/proc/meminfo": meminfo}, 16000000 << 10},
		{map[string]string{"/proc/meminfo": meminfo, "/sys/fs/cgroup/memory.max": "max\n"}, 16000000 << 10},
		{map[string]string{"/proc/meminfo": meminfo, "/sys/fs/cgroup/memory.max": "1073741824\n"}, 1 << 30},
		{map[string]string{"/proc/meminfo": meminfo, "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712"}, 16000000 << 10},
		{map[string]string{"/proc/meminfo": "MemTotal: x kB\n"}, unknownMemory},
	} {
		got := available(func(name string) ([]byte, error) {
			if content, ok := test.files[name]; ok {
				return []byte(content), nil
			}
			return nil, fmt.Errorf("no %s", name)
		})
		if got != test.want {
			t.Errorf("%v: %d, want %d", test.files, got, test.want)
		}
	}
}

func TestSizesFollowFromTheMemory(t *testing.T) {
	for memory, want := range map[Memory][2]int64{MinMemory: {32 * mib, 1024}, 512 * mib: {128 * mib, 7168}, 1 << 40: {128 * mib, 10_000}} {
		if memory.Bytes() != want[0] || int64(memory.Connections()) != want[1] {
			t.Errorf("%s: a budget of %d and %d connections", memory, memory.Bytes(), memory.Connections())
		}
	}
}

func BenchmarkAccount(b *testing.B) {
	for _, bytes := range []int64{1000, 100_000} {
		b.Run(fmt.Sprint(bytes), func(b *testing.B) {
			budget := NewBudget(64 * mib)
			b.ReportAllocs()
			for b.Loop() {
				a := budget.Open("127.0.0.1")
				if err := a.Take(b.Context(), bytes); err != nil {
					b.Fatal(err)
				}
				a.Close()
			}
		})
	}
}
