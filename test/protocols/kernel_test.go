//go:build linux

package protocols

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	kernelPage     = 4096
	kernelWriters  = 2 // of each mount
	pagesOfAMount  = 8
	ballastOffset  = 2 * pagesOfAMount * kernelPage // from which on writes only make commits slow
	kernelFileSize = ballastOffset + mib
)

// slot is a range of the shared file that only one thread writes. It holds one version, repeated.
type slot struct {
	offset, size           int
	begun, written, synced atomic.Uint32
}

func (s *slot) content(version uint32) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(version)<<32|uint64(^version)), s.size/8)
}

// check reads a slot, and fails if any part is older than a version that was known before.
func (s *slot) check(floor uint32, read func([]byte) error) error {
	data := make([]byte, s.size)
	if err := read(data); err != nil {
		return err
	}
	latest := s.begun.Load()
	for ; len(data) > 0; data = data[8:] {
		version := binary.BigEndian.Uint32(data)
		whole := version == ^binary.BigEndian.Uint32(data[4:])
		if whole && (version < floor || version > latest) || !whole && latest == floor {
			return fmt.Errorf("offset %d has %x, want a version from %d to %d", s.offset+s.size-len(data), data[:8], floor, latest)
		}
	}
	return nil
}

// machine is a mount, with the shared file open and mapped.
type machine struct {
	dir, name      string // of the mount, and of the file in it
	top, file, log *os.File
	mapped         []byte
	slots          []*slot
	other          *machine
}

// history is what the threads of both machines have done.
type history struct {
	holders, count atomic.Int64 // of the lock, and of the updates under it
	lines, calls   atomic.Int64

	rejections   bool // are expected
	refused      atomic.Int64
	refusedLines sync.Map
	countInDoubt atomic.Bool
}

// kernelThread makes random calls on one machine.
type kernelThread struct {
	*machine
	*history
	random *rand.Rand
	own    []*slot
}

func pick[T any](random *rand.Rand, all []T) T { return all[random.IntN(len(all))] }

func readAt(f *os.File, offset int) func([]byte) error {
	return func(data []byte) error {
		_, err := f.ReadAt(data, int64(offset))
		return err
	}
}

func (k kernelThread) write(put func(offset int, data []byte) error) error {
	s := pick(k.random, k.own)
	version := s.begun.Add(1)
	if err := put(s.offset, s.content(version)); err != nil {
		return err
	}
	s.written.Store(version)
	return s.check(version, readAt(k.file, s.offset))
}

func (k kernelThread) pwrite() error {
	return k.write(func(offset int, data []byte) error {
		_, err := k.file.WriteAt(data, int64(offset))
		return err
	})
}

func (k kernelThread) store() error {
	return k.write(func(offset int, data []byte) error {
		copy(k.mapped[offset:], data)
		return nil
	})
}

func (k kernelThread) pread() error {
	s := pick(k.random, k.slots)
	return s.check(s.written.Load(), readAt(k.file, s.offset))
}

func (k kernelThread) load() error {
	s := pick(k.random, k.slots)
	return s.check(s.written.Load(), func(data []byte) error {
		copy(data, k.mapped[s.offset:])
		return nil
	})
}

// sync commits through a descriptor of the file or of the mount point.
func (k kernelThread) sync() error {
	s := pick(k.random, k.slots)
	version := s.written.Load()
	through := pick(k.random, []*os.File{k.file, k.top, k.top})
	err := through.Sync()
	if through == k.top && needsMsync() {
		return err
	}
	if err == nil {
		s.synced.Store(version)
	}
	return err
}

// open must see what the other machine has synced.
func (k kernelThread) open() error {
	s := pick(k.random, k.other.slots)
	return s.check(s.synced.Load(), func(data []byte) error {
		f, err := os.Open(k.dir + k.other.name)
		if err != nil {
			return err
		}
		return errors.Join(readAt(f, s.offset)(data), f.Close())
	})
}

func (k kernelThread) ballast() error {
	_, err := k.file.WriteAt(noise(1+k.random.IntN(mib/4)), int64(ballastOffset+k.random.IntN(mib/2)))
	return err
}

func (k kernelThread) appendLine() error {
	line := fmt.Sprint(k.lines.Add(1))
	_, err := fmt.Fprintln(k.log, line)
	if err != nil {
		k.refusedLines.Store(line, true)
	}
	return err
}

// update counts under a lock file, which its holder may remove.
func (k kernelThread) update() (err error) {
	name := k.dir + "/lock"
	lock, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	for err = syscall.EINTR; err == syscall.EINTR; {
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		return err
	}
	locked, err := lock.Stat()
	if err != nil {
		return err
	}
	named, err := os.Stat(name)
	if os.IsNotExist(err) || err == nil && !os.SameFile(locked, named) {
		return nil
	}
	if err != nil {
		return err
	}
	if k.holders.Add(1) > 1 {
		return errors.New("the lock has two holders")
	}
	err = k.increment()
	k.holders.Add(-1)
	if err != nil || k.random.IntN(2) == 0 {
		return err
	}
	return os.Remove(name)
}

// increment changes the counter in place, or replaces its file.
func (k kernelThread) increment() error {
	name := k.dir + "/counter"
	found, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	if want := fmt.Sprint(k.count.Load()); string(found) != want && !k.countInDoubt.Load() {
		return fmt.Errorf("the counter is %q, want %s", found, want)
	}
	next := fmt.Append(nil, k.count.Add(1))
	if k.random.IntN(2) == 0 && !k.rejections { // a close that was refused may be stored after the lock has passed on
		err = os.WriteFile(name, next, 0o644)
	} else {
		temporary := fmt.Sprintf("%s.%s", name, next)
		if err = os.WriteFile(temporary, next, 0o644); err == nil {
			err = os.Rename(temporary, name)
		}
	}
	k.countInDoubt.Store(err != nil)
	return err
}

// kernelCall is one that a thread chooses, as often as its weight says.
type kernelCall struct {
	name   string
	weight int
	call   func(kernelThread) error
}

// kernelRoles are the threads of each mount. Those that wait for the cluster do not keep the others from the page cache.
var kernelRoles = [][]kernelCall{
	writerCalls, writerCalls, // these own the slots
	{{"pread", 4, kernelThread.pread}, {"load", 1, kernelThread.load}},
	{{"sync", 4, kernelThread.sync}, {"ballast", 1, kernelThread.ballast}},
	{{"open", 2, kernelThread.open}, {"append", 1, kernelThread.appendLine}},
	{{"update", 1, kernelThread.update}},
}

var writerCalls = []kernelCall{{"pwrite", 10, kernelThread.pwrite}, {"store", 2, kernelThread.store}, {"pread", 2, kernelThread.pread}}

func (k kernelThread) run(t *testing.T, role []kernelCall, over *atomic.Bool) {
	var choices []kernelCall
	for _, c := range role {
		choices = append(choices, slices.Repeat([]kernelCall{c}, c.weight)...)
	}
	for !over.Load() && !t.Failed() {
		c := pick(k.random, choices)
		if err := c.call(k); k.rejections && isRejection(err) {
			k.refused.Add(1)
			time.Sleep(20 * time.Millisecond)
		} else if err != nil {
			t.Errorf("%s on %s: %v", c.name, k.dir, err)
		}
		k.calls.Add(1)
		time.Sleep(time.Duration(k.random.Float64() * float64(*kernelPauseFlag)))
	}
}

// newMachine gives a mount every second page. Half of those have two slots, so that threads share pages.
func newMachine(dir string, number int) *machine {
	m := &machine{dir: dir, name: "/shared"}
	for i := range pagesOfAMount {
		size := kernelPage >> (i % 2)
		for offset := 0; offset < kernelPage; offset += size {
			m.slots = append(m.slots, &slot{offset: (2*i+number)*kernelPage + offset, size: size})
		}
	}
	return m
}

func (m *machine) begin() (err error) {
	if m.top, err = os.Open(m.dir); err != nil {
		return err
	}
	if m.log, err = os.OpenFile(m.dir+"/log", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644); err != nil {
		return err
	}
	if m.file, err = os.OpenFile(m.dir+m.name, os.O_RDWR, 0); err != nil {
		return err
	}
	m.mapped, err = syscall.Mmap(int(m.file.Fd()), 0, ballastOffset, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	return err
}

func (m *machine) end() error {
	return errors.Join(syscall.Munmap(m.mapped), m.file.Close(), m.log.Close(), m.top.Close())
}

// TestThroughTheKernel has threads on two default mounts read, write, map, sync, lock and rename at random, over a
// slow link and while the leader hangs. No read may return what its own machine has overwritten, no update may be
// lost, and no call may fail. The models of other tests have no page cache. It lasts for -faults.
func TestThroughTheKernel(t *testing.T) {
	if !*kernelFlag {
		t.Skip("the suite mount-kernel runs this")
	}
	need(t, "/dev/fuse")
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 3, Network: faults.Namespaces})
	first, second := site.mount(), site.mount()
	unlimit := site.LimitClients(20e6)
	verify := callAtRandom(t, first.dir, second.dir, new(history), func(random *rand.Rand) {
		time.Sleep(time.Duration(5000+random.IntN(10000)) * time.Millisecond)
		leader := site.Leader()
		site.Pause(leader)
		time.Sleep(time.Duration(500+random.IntN(4000)) * time.Millisecond)
		site.Continue(leader)
		t.Log("the leader has hung")
	})
	unlimit()
	if !t.Failed() {
		verify(site.mount().dir)
	}
}

// TestThroughTheKernelWithRefusals makes the same calls while each rejection comes and goes. A call may then fail with
// the error of the rejection. Each mount maps a file of its own, so every write that has succeeded must stay.
func TestThroughTheKernelWithRefusals(t *testing.T) {
	if !*kernelFlag {
		t.Skip("the suite mount-kernel runs this")
	}
	site, rejections := newRefusingSite(t)
	first, second := site.mount(), site.mount()
	verify := callAtRandom(t, first.dir, second.dir, &history{rejections: true}, func(*rand.Rand) {
		// A page fault waits for the next login, and a garbage collection would wait for the page fault.
		defer debug.SetGCPercent(debug.SetGCPercent(-1))
		for _, r := range rejections {
			time.Sleep(2 * time.Second)
			r.hold(site, first.dir, 2*time.Second)
		}
		site.WaitUntil("the second mount is over it too", func() bool { return os.WriteFile(second.dir+"/probe", []byte("x"), 0o644) == nil })
	})
	if !t.Failed() {
		verify(site.mount().dir)
	}
}

// TestThroughTheKernelOfGivenMounts makes the same calls where the cluster and its faults are somebody else's.
func TestThroughTheKernelOfGivenMounts(t *testing.T) {
	dirs := givenMounts(t)
	if dirs == nil {
		t.Skip("the suite guest runs this")
	}
	verify := callAtRandom(t, dirs[0], dirs[1], new(history), func(*rand.Rand) { time.Sleep(time.Second) })
	if !t.Failed() {
		verify(dirs[2])
	}
}

// callAtRandom runs the threads on one directory in two mounts for -faults, and repeats meanwhile until then.
// The result checks what a third mount shows.
func callAtRandom(t *testing.T, first, second string, past *history, meanwhile func(*rand.Rand)) (verify func(dir string)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3 * len(kernelRoles))) // a thread keeps its processor during a page fault
	random := faults.Random(t)
	one, two := newMachine(first, 0), newMachine(second, 1)
	one.other, two.other = two, one
	if past.rejections { // after a rejection, one of two writers loses the file
		two.name = "/second"
	}
	initial := make([]byte, kernelFileSize)
	for _, s := range slices.Concat(one.slots, two.slots) {
		copy(initial[s.offset:], s.content(0))
	}
	check(t, errors.Join(os.WriteFile(one.dir+one.name, initial, 0o644), os.WriteFile(one.dir+two.name, initial, 0o644), os.WriteFile(one.dir+"/counter", []byte("0"), 0o644)))
	check(t, errors.Join(one.begin(), two.begin()))

	var over atomic.Bool
	defer over.Store(true)
	var threads sync.WaitGroup
	until := time.Now().Add(faults.Duration(t))
	for _, m := range []*machine{one, two} {
		for i, role := range kernelRoles {
			k := kernelThread{machine: m, history: past, random: rand.New(rand.NewPCG(random.Uint64(), 0))}
			for j := i; i < kernelWriters && j < len(m.slots); j += kernelWriters {
				k.own = append(k.own, m.slots[j])
			}
			threads.Go(func() { k.run(t, role, &over) })
		}
	}
	for time.Now().Before(until) && !t.Failed() {
		meanwhile(random)
	}
	over.Store(true)
	threads.Wait()
	check(t, errors.Join(one.end(), two.end()))
	t.Logf("%d calls, %d of them refused; %d updates under the lock", past.calls.Load(), past.refused.Load(), past.count.Load())
	return func(dir string) { past.verify(t, dir, one, two) }
}

// verify compares the files with what the threads have done.
func (past *history) verify(t *testing.T, dir string, machines ...*machine) {
	if got, want := readFile(t, dir+"/counter"), fmt.Sprint(past.count.Load()); got != want && !past.countInDoubt.Load() {
		t.Errorf("the counter is %s in the end, want %s", got, want)
	}
	for _, m := range machines {
		stored := readFile(t, dir+m.name)
		for _, s := range m.slots {
			err := s.check(s.written.Load(), func(data []byte) error {
				copy(data, stored[s.offset:])
				return nil
			})
			if err != nil {
				t.Errorf("in the end: %v", err)
			}
		}
	}
	lines, distinct := strings.Fields(readFile(t, dir+"/log")), make(map[string]bool)
	for _, line := range lines {
		distinct[line] = true
	}
	want := 0
	for number := range past.lines.Load() {
		line := fmt.Sprint(number + 1)
		if _, refused := past.refusedLines.Load(line); !refused {
			want++
		} else if distinct[line] {
			t.Errorf("the log has line %s, whose write has failed", line)
		}
	}
	if len(lines) != want || len(distinct) != want {
		t.Errorf("the log has %d lines, %d of them distinct; want %d", len(lines), len(distinct), want)
	}
}
