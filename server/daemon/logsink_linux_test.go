package daemon_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dfs-go/dfs-go/server/daemon"
)

func TestMain(m *testing.M) {
	if os.Getenv(crashVariable) != "" {
		crash()
	}
	goleak.VerifyTestMain(m)
}

const timeout = 30 * time.Second // for what happens at once, on a machine that is busy

func openSink(t *testing.T, out io.Writer, limit int) *daemon.LogSink {
	t.Helper()
	s, err := daemon.NewLogSink(out, limit)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(timeout) })
	return s
}

func write(t *testing.T, s *daemon.LogSink, line string) {
	t.Helper()
	if n, err := s.Write([]byte(line)); n != len(line) || err != nil {
		t.Errorf("Write: %d, %v", n, err)
	}
}

// pipe returns both ends of a pipe that are closed with the test.
func pipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, w
}

func TestLinesArriveInOrder(t *testing.T) {
	var out bytes.Buffer
	s := openSink(t, &out, daemon.DefaultLogLimit)
	var want strings.Builder
	for i := range 5000 {
		line := fmt.Sprintf("line %d\n", i)
		want.WriteString(line)
		write(t, s, line)
	}
	s.Close(timeout)
	if got := out.String(); got != want.String() {
		t.Errorf("got %d bytes, want %d", len(got), want.Len())
	}
	if s.Dropped() != 0 {
		t.Errorf("%d lines were dropped although somebody reads", s.Dropped())
	}
}

// TestNobodyReads: the newest lines are kept, the others counted, and both are
// said when somebody reads again.
func TestNobodyReads(t *testing.T) {
	const limit, total = 100_000, 100_000
	r, w := pipe(t)
	s := openSink(t, w, limit)
	for i := range total { // far more than the pipe and the memory hold
		write(t, s, fmt.Sprintf("line %d\n", i))
	}
	if s.Dropped() == 0 {
		t.Fatal("all lines found room, so that this test shows nothing")
	}
	w.Close() // the Sink has a descriptor of its own
	ended := make(chan struct{})
	go func() {
		s.Close(timeout)
		close(ended)
	}()
	next, said := 0, 0
	notice := regexp.MustCompile(`^\S+ \[WARN\]  log: (\d+) lines? of the log (?:was|were) dropped while nobody read it$`)
	for lines := bufio.NewScanner(r); lines.Scan(); {
		var number int
		if found := notice.FindStringSubmatch(lines.Text()); found != nil {
			if _, err := fmt.Sscan(found[1], &number); err != nil {
				t.Fatal(err)
			}
			said += number
			next += number
			continue
		}
		if _, err := fmt.Sscanf(lines.Text(), "line %d", &number); err != nil || number != next {
			t.Fatalf("%q follows line %d", lines.Text(), next-1)
		}
		next++
	}
	<-ended
	if next != total || uint64(said) != s.Dropped() {
		t.Errorf("of %d lines %d were accounted for; %d were said to be dropped, of %d", total, next, said, s.Dropped())
	}
}

// TestMemoryIsBounded: lines that nobody reads take no more than the limit, and
// one that is longer than that is dropped.
func TestMemoryIsBounded(t *testing.T) {
	r, w := pipe(t)
	s := openSink(t, w, 1000)
	write(t, s, strings.Repeat("x", 1001))
	if s.Dropped() != 1 {
		t.Errorf("a line that is longer than the limit is not dropped")
	}
	for range 1000 {
		write(t, s, strings.Repeat("x", 1000))
	}
	if kept := 1001 - s.Dropped(); kept > 80 { // of 1000 bytes each: the pipe, a batch, and one that waits
		t.Errorf("%d lines were kept", kept)
	}
	r.Close()
	s.Close(0)
}

// TestReaderEnds: a broken pipe does no harm, and another reader of the same
// pipe gets what comes from then on.
func TestReaderEnds(t *testing.T) {
	name := filepath.Join(t.TempDir(), "log")
	if err := syscall.Mkfifo(name, 0o600); err != nil {
		t.Fatal(err)
	}
	both, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	w, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	s := openSink(t, w, daemon.DefaultLogLimit)
	both.Close() // the last reader
	write(t, s, "to nobody\n")
	again, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	write(t, s, "to another\n")
	got := bufio.NewReader(again)
	for _, want := range []string{"to nobody\n", "to another\n"} {
		if line, err := got.ReadString('\n'); line != want || err != nil {
			t.Errorf("got %q, %v; want %q", line, err, want)
		}
	}
}

// TestFullDisk: lines that the disk does not take wait, and Close does not wait
// for ever.
func TestFullDisk(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skipf("no /dev/full: %v", err)
	}
	defer full.Close()
	s := openSink(t, full, 100)
	for range 100 {
		write(t, s, "a line that finds no room\n")
	}
	if s.Dropped() == 0 {
		t.Error("nothing was dropped")
	}
	s.Close(time.Millisecond)
}

// TestCloseIsBounded: the end of a process does not wait for a reader that
// stands still, and lines that come later are counted.
func TestCloseIsBounded(t *testing.T) {
	r, w := pipe(t)
	s := openSink(t, w, daemon.DefaultLogLimit)
	for range 200 {
		write(t, s, strings.Repeat("x", 1000))
	}
	closed := make(chan struct{})
	go func() {
		s.Close(time.Millisecond)
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(timeout):
		go io.Copy(io.Discard, r) // lets Close end, and ends with the pipe
		t.Fatal("Close waits for a reader that stands still")
	}
	before := s.Dropped()
	write(t, s, "too late\n")
	if s.Dropped() != before+1 {
		t.Error("a line after Close is not counted")
	}
	r.Close() // lets the goroutine end
}

// TestSlowReader: one who reads byte by byte gets every byte.
func TestSlowReader(t *testing.T) {
	r, w := pipe(t)
	s := openSink(t, w, daemon.DefaultLogLimit)
	var want strings.Builder
	for i := range 10_000 {
		line := fmt.Sprintf("line %d of many\n", i)
		want.WriteString(line)
		write(t, s, line)
	}
	w.Close()
	go s.Close(timeout)
	var got bytes.Buffer
	for b := make([]byte, 1); ; {
		if _, err := r.Read(b); err != nil {
			break
		}
		got.Write(b)
	}
	if got.String() != want.String() {
		t.Errorf("got %d bytes of %d", got.Len(), want.Len())
	}
}

// TestWhatLibrariesLog goes the same way.
func TestWhatLibrariesLog(t *testing.T) {
	var out bytes.Buffer
	s := openSink(t, &out, daemon.DefaultLogLimit)
	undo := s.TakeStandardLog()
	log.Print("from a library")
	undo()
	s.Close(timeout)
	if !strings.HasSuffix(out.String(), "from a library\n") {
		t.Errorf("got %q", out.String())
	}
}

// TestJSON: what is JSON passes as it is; other lines, and the word about those that were
// dropped, become JSON.
func TestJSON(t *testing.T) {
	var out bytes.Buffer
	s := openSink(t, &out, 200)
	s.UseJSON()
	write(t, s, strings.Repeat("x", 200)+"\n")
	write(t, s, `{"@message":"whole"}`+"\n")
	write(t, s, "a \"plain\" line\n")
	s.Close(timeout)
	want := regexp.MustCompile(`^{"@level":"warn","@message":"1 line of the log was dropped[^"]*","@timestamp":"[^"]+"}
{"@message":"whole"}
{"@level":"error","@message":"a \\"plain\\" line","@timestamp":"[^"]+"}
$`)
	if !want.Match(out.Bytes()) {
		t.Errorf("got %s", &out)
	}
}
