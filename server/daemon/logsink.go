package daemon

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A log that nobody reads must not block the daemon. A LogSink queues lines in bounded memory, and its own
// goroutine writes them to the real output. While the output accepts nothing (its reader is stalled or gone, or the
// disk is full), the oldest lines are dropped. When the output works again, a warning says how many are missing.
// The sink also remembers its latest lines, for a debug bundle. Start reading at LogSink.Write and LogSink.run.

const (
	// DefaultLogLimit is how many bytes of lines wait at most, besides those that
	// are being written: some thousand lines.
	DefaultLogLimit = 1 << 20

	// logBatchSize is how much is written at a time: what a pipe takes at once.
	logBatchSize = 64 << 10

	// logRetryPause is how long a LogSink waits before it repeats a failed write.
	logRetryPause = 250 * time.Millisecond
)

// LogSink is an io.Writer that never blocks and never fails. Each call of Write is
// one line of the log, whatever is in it. All methods may be called
// concurrently.
type LogSink struct {
	out   io.Writer
	own   io.Closer    // closes out if that is the sink's own descriptor, and otherwise does nothing
	crash *crashOutput // keeps a crash from hanging on a stalled out; may be nil
	limit int          // the most bytes that may wait in lines

	wake    chan struct{} // a token when there is something to do
	closing chan struct{} // closed by Close
	givenUp chan struct{} // closed when Close waits no longer
	ended   chan struct{} // closed when the goroutine has ended
	once    sync.Once     // of Close

	mu      sync.Mutex
	lines   [][]byte // the queue, the oldest first
	size    int      // of lines, in bytes
	missing uint64   // lines dropped since the last warning about dropped lines
	dropped uint64   // lines dropped in all
	closed  bool
	json    bool      // see UseJSON
	recent  recentLog // the latest lines, for a debug bundle
}

// NewLogSink returns a LogSink in front of out, which may block or fail. The sink queues at most limit bytes, and
// drops a line that is longer. NewLogSink fails only when there are no file descriptors left. The caller must call
// Close, which leaves out open.
func NewLogSink(out io.Writer, limit int) (*LogSink, error) {
	duplicate, own, err := ownDescriptor(out)
	if err != nil {
		return nil, err
	}
	s := &LogSink{
		out: duplicate, own: own, crash: newCrashOutput(out, duplicate), limit: limit,
		wake: make(chan struct{}, 1), closing: make(chan struct{}), givenUp: make(chan struct{}), ended: make(chan struct{}),
	}
	go s.run()
	return s, nil
}

// Write queues a line, and drops the oldest lines if the queue is full. It always reports success, because a caller
// could do nothing about a dropped line.
func (s *LogSink) Write(line []byte) (int, error) {
	if len(line) == 0 {
		return 0, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := len(line)
	if s.json && !bytes.HasPrefix(line, []byte(`{"`)) {
		line = jsonLine(hclog.Error, string(bytes.TrimSpace(line)))
	}
	s.recent.add(line)
	if s.closed || len(line) > s.limit {
		s.drop(line)
		return taken, nil
	}
	for s.size+len(line) > s.limit {
		s.drop(s.pop())
	}
	s.lines = append(s.lines, bytes.Clone(line))
	s.size += len(line)
	select {
	case s.wake <- struct{}{}:
	default: // there is a token already
	}
	return taken, nil
}

// UseJSON switches the log to one JSON object per line, including the sink's own warnings. A line that is not JSON,
// such as one from a library or the final error of the process, is wrapped as the message of an error.
func (s *LogSink) UseJSON() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.json = true
}

// jsonLine has the fields that hclog writes.
func jsonLine(level hclog.Level, message string) []byte {
	line, _ := json.Marshal(map[string]string{ // strings never fail
		"@level": level.String(), "@message": message, "@timestamp": time.Now().Format(hclog.TimeFormatJSON),
	})
	return append(line, '\n')
}

// drop counts a line that nobody will read. The caller holds mu.
func (s *LogSink) drop(line []byte) {
	count := uint64(max(1, bytes.Count(line, []byte{'\n'})))
	s.missing += count
	s.dropped += count
}

// pop takes the oldest line. The caller holds mu and knows that there is one.
func (s *LogSink) pop() []byte {
	line := s.lines[0]
	s.lines[0] = nil
	s.lines = s.lines[1:]
	s.size -= len(line)
	return line
}

// Dropped returns how many lines were dropped so far.
func (s *LogSink) Dropped() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// Close stops accepting lines, and waits up to timeout for the queued lines to be written. Lines that are left then
// are lost, and the goroutine ends as soon as its current write returns.
func (s *LogSink) Close(timeout time.Duration) {
	s.once.Do(func() {
		s.mu.Lock()
		s.closed = true
		s.mu.Unlock()
		close(s.closing)
		timer := time.NewTimer(timeout)
		defer timer.Stop()
		select {
		case <-s.ended:
		case <-timer.C:
		}
		close(s.givenUp)
	})
}

// run writes lines until the sink is closed and all lines are written, or until Close gives up.
func (s *LogSink) run() {
	defer close(s.ended)
	defer s.own.Close() // an error could not be logged anywhere
	for {
		batch := s.take()
		if batch == nil {
			select {
			case <-s.wake:
				continue
			case <-s.closing:
			}
			batch = s.take() // lines may have come just before Close
			if batch == nil {
				return
			}
		}
		if !s.deliver(batch) {
			return
		}
	}
}

// take removes the next batch of lines from the queue. The batch begins with a warning if lines were dropped. It is
// nil if there is nothing to write.
func (s *LogSink) take() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	var batch []byte
	if s.missing > 0 {
		message := linesWere(s.missing) + " dropped while nobody read it"
		if s.json {
			batch = jsonLine(hclog.Warn, message)
		} else {
			batch = fmt.Appendf(nil, "%s [WARN]  log: %s\n", time.Now().Format(hclog.TimeFormat), message)
		}
		s.missing = 0
	}
	for len(s.lines) > 0 {
		fits := len(batch)+len(s.lines[0]) <= logBatchSize
		if !fits && batch != nil { // an empty batch takes a line of any length
			break
		}
		batch = append(batch, s.pop()...)
	}
	if len(s.lines) == 0 {
		s.lines = nil // free the array, which a burst of lines may have made large
	}
	return batch
}

// linesWere returns the beginning of the warning about dropped lines.
func linesWere(lines uint64) string {
	if lines == 1 {
		return "1 line of the log was"
	}
	return fmt.Sprintf("%d lines of the log were", lines)
}

// deliver writes a batch, and retries after each error, because a named pipe may get another reader, and a disk may
// get free space. It returns false if Close has given up.
func (s *LogSink) deliver(batch []byte) bool {
	for {
		ended := s.crash.writing()
		n, err := s.out.Write(batch)
		ended()
		written := min(max(n, 0), len(batch)) // a faulty writer may return any count
		batch = batch[written:]
		if len(batch) == 0 {
			return true
		}
		if err == nil {
			continue
		}
		pause := time.NewTimer(logRetryPause)
		select {
		case <-pause.C:
		case <-s.givenUp:
			pause.Stop()
			return false
		}
	}
}
