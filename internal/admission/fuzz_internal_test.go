package admission

import "testing"

// FuzzBudget: whatever accounts do, what is taken is what they hold, and never more
// than there is.
func FuzzBudget(f *testing.F) {
	f.Add([]byte{0, 10, 1, 20, 2, 30, 0, 255, 4, 9, 8, 1}, uint16(100))
	f.Fuzz(func(t *testing.T, moves []byte, kib uint16) {
		b := NewBudget(int64(kib)<<10 + 1)
		accounts := []Account{b.Open("a"), b.Open("a"), b.Open("b")}
		for ; len(moves) >= 2; moves = moves[2:] {
			a, bytes := &accounts[moves[0]%3], int64(moves[1])<<8
			switch moves[0] / 3 % 3 {
			case 0, 1:
				_ = a.TryTake(bytes) // it may be refused
			case 2:
				a.Give(bytes)
			}
			var held int64
			for i := range accounts {
				held += accounts[i].held
				if accounts[i].used-exempt > accounts[i].held {
					t.Fatalf("an account uses %d bytes and holds %d", accounts[i].used, accounts[i].held)
				}
			}
			if b.Taken() != held || held > b.Size() || b.held["a"] != accounts[0].held+accounts[1].held {
				t.Fatalf("%d of %d bytes are taken, %d are held, %v", b.Taken(), b.Size(), held, b.held)
			}
		}
		for i := range accounts {
			accounts[i].Close()
		}
		if b.Taken() != 0 || len(b.held) != 0 {
			t.Fatalf("%d bytes are left, %v", b.Taken(), b.held)
		}
	})
}

// FuzzParseMemory: what is accepted can be had.
func FuzzParseMemory(f *testing.F) {
	for _, text := range []string{"512MiB", "1.5GB", "134217728", "", "NaN", "1e400TiB", "-1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		memory, err := ParseMemory(text)
		if err == nil && (memory < MinMemory || memory > 1<<50 || memory.Bytes() <= 0 || memory.Connections() <= 0) {
			t.Fatalf("%q: %d", text, memory)
		}
	})
}
