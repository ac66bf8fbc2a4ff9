package admission

import (
	"context"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// MinMemory is the smallest memory size that a daemon accepts.
	MinMemory Memory = 128 << 20
	// MinTransfers is the least that Memory.Transfers returns.
	MinTransfers = 72 << 20
	// TransferBuffer is the size of the buffer that each upload or download of a gateway is guaranteed.
	TransferBuffer = 256 << 10
	// unknownMemory is assumed for a machine that does not report its memory.
	unknownMemory = 4 << 30
)

// Memory is the bytes that a process may take in all.
type Memory int64

// ParseMemory reads a number of bytes, with or without a unit, like 512MiB or 2GB.
// Errors: dfs.Invalid.
func ParseMemory(text string) (Memory, error) {
	trimmed := strings.TrimSpace(text)
	number := strings.TrimRightFunc(trimmed, unicode.IsLetter)
	unit, unitErr := dfs.ParseSize("1" + trimmed[len(number):])
	// ParseFloat, because configuration templates write large numbers like 1.073741824e+09.
	value, numberErr := strconv.ParseFloat(strings.TrimSpace(number), 64)
	bytes := value * float64(unit)
	inRange := float64(MinMemory) <= bytes && bytes <= 1<<50 // false for NaN
	if unitErr != nil || numberErr != nil || !inRange {
		return 0, dfs.Errorf(dfs.Invalid, "%.40q is not a valid memory size: give 128MiB or more, like 512MiB or 2GiB", text)
	}
	return Memory(bytes), nil
}

// String implements fmt.Stringer.
func (m Memory) String() string { return strconv.FormatInt(int64(m)>>20, 10) + "MiB" }

// Set implements flag.Value.
func (m *Memory) Set(text string) (err error) {
	*m, err = ParseMemory(text)
	return err
}

// DefaultMemory returns GOMEMLIMIT if that is set, and otherwise half of the memory of the machine or of the
// process's cgroup, whichever is less. It returns at least MinMemory.
func DefaultMemory() Memory {
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 { // -1 only reads the limit
		return max(MinMemory, Memory(limit))
	}
	return max(MinMemory, Memory(available(os.ReadFile)/2))
}

// available returns the memory of the machine, or the limit of the process's cgroup if that is lower.
func available(read func(string) ([]byte, error)) int64 {
	bytes := int64(unknownMemory)
	if content, err := read("/proc/meminfo"); err == nil {
		for line := range strings.Lines(string(content)) {
			fields := strings.Fields(line)
			if len(fields) == 3 && fields[0] == "MemTotal:" {
				if kib, err := strconv.ParseInt(fields[1], 10, 64); err == nil && kib > 0 && kib < 1<<50 {
					bytes = kib << 10
				}
			}
		}
	}
	for _, file := range []string{"/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"} {
		content, err := read(file)
		if err != nil {
			continue
		}
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(content)), 10, 64); err == nil && limit > 0 {
			bytes = min(bytes, limit) // a cgroup without a limit has "max", which does not parse
		}
	}
	return bytes
}

// Enforce sets the garbage collector's memory limit to m less a sixteenth. That sixteenth is for memory outside the
// heap, like the pages of a mapped file.
func (m Memory) Enforce() { debug.SetMemoryLimit(int64(m - m/16)) }

// Transfers is how many bytes the uploads and downloads of a gateway share for buffers of whole chunks.
func (m Memory) Transfers() int64 { return max(int64(m)/32, MinTransfers) }

// TransferCount is how many uploads and downloads a gateway serves at a time. Their buffers of
// TransferBuffer take an eighth of the memory.
func (m Memory) TransferCount() int { return int(min(max(int64(m)/8/TransferBuffer, 128), 8192)) }

// TransferReserve is how many bytes the transfers share to enlarge their buffers from TransferBuffer to 1 MiB.
// That is enough for a third of TransferCount, or for 128 transfers if that is more.
func (m Memory) TransferReserve() int64 {
	return max(int64(m.TransferCount())*TransferBuffer, 128*(1<<20-TransferBuffer))
}

// AllTransfers is the most that the buffers of a gateway's transfers take.
func (m Memory) AllTransfers() int64 {
	return int64(m.TransferCount())*TransferBuffer + m.TransferReserve() + m.Transfers()
}

// Bytes is the size for the Budget of a process: a quarter of its memory, and 128 MiB at most.
func (m Memory) Bytes() int64 { return min(int64(m)/4, 128<<20) }

// Connections is how many connections a process may have, from 512 to 10,000. Memory for everything else is set
// aside first, because a small process would otherwise do little but collect garbage.
func (m Memory) Connections() int {
	const setAside, perConnection = 64 << 20, 64 << 10
	affordable := (int64(m) - setAside) / perConnection
	return int(max(512, min(affordable, 10_000)))
}

// Relieve pauses for reliefPause after it has returned memory. It waits for reliefDelay before, because one burst
// is often followed by another.
const (
	reliefPause = 10 * time.Second
	reliefDelay = time.Second
)

// Relieve gives memory back to the operating system after each burst. A burst begins when over an eighth of the
// budget or of the connections is in use, and ends when nearly all is free again. Relieve returns when ctx ends.
func Relieve(ctx context.Context, b *Budget, c *Connections) {
	relieve(ctx, b.eased, c.eased, reliefDelay, reliefPause, debug.FreeOSMemory)
}

func relieve(ctx context.Context, budgetEased, connsEased <-chan struct{}, delay, pause time.Duration, free func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-budgetEased:
		case <-connsEased:
		}
		if dfs.Sleep(ctx, delay) != nil {
			return
		}
		free()
		if dfs.Sleep(ctx, pause) != nil {
			return
		}
	}
}
