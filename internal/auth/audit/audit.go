package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// DefaultSize is the size in bytes at which the file is rotated.
	DefaultSize = 64 << 20
	keptFiles   = 8        // FILE.1, the newest, to FILE.8
	queueLength = 4096     // records
	maxObjects  = 64 << 10 // Record.Objects of all queued records together; this bounds the queue's memory
	writeAtOnce = 64 << 10 // bytes, after which flush adds no more records to a write
)

// Record is one call.
type Record struct {
	Time      time.Time     `json:"time"`
	Key       dfs.KeyID     `json:"key,omitempty"`  // the key that the caller presented, even if it was rejected
	Peer      string        `json:"peer,omitempty"` // the identity in the caller's certificate
	Address   string        `json:"address"`
	Route     string        `json:"route"`
	Paths     []dfs.Path    `json:"paths,omitempty"`
	Objects   []Object      `json:"objects,omitempty"`
	Subject   string        `json:"subject,omitempty"` // the key, node or secret that the call is about
	Code      dfs.Code      `json:"code"`              // "ok", or the code of the rejection
	RequestID dfs.RequestID `json:"request_id,omitempty"`
	Index     uint64        `json:"index"`             // the applied Raft index at the time of the response
	Dropped   uint64        `json:"dropped,omitempty"` // records that are missing before this one

	Person
	RoleARN string `json:"role_arn,omitempty"` // the role that an STS call has named
	Reason  string `json:"reason,omitempty"`   // why a login was refused
}

// Person is who stands behind a key, as far as that is known.
type Person struct {
	Credential  string `json:"credential,omitempty"` // the credential that was presented instead of the key, or issued
	Issuer      string `json:"issuer,omitempty"`
	Sub         string `json:"sub,omitempty"`
	SessionName string `json:"session_name,omitempty"`
}

// Object is an S3 object that a call names by bucket and key.
type Object struct {
	Bucket    string `json:"bucket,omitempty"` // the bucket's path; a NameNode puts that into Record.Paths instead
	Key       string `json:"key,omitempty"`
	VersionID string `json:"version_id,omitempty"` // the version that was read, made or deleted
	Note      string `json:"note,omitempty"`       // "source" of a copy, or the error code of this object alone
}

// Log is an audit log. All methods but Run may be called concurrently.
type Log struct {
	path    string
	limit   atomic.Int64
	on      atomic.Bool
	logger  hclog.Logger
	queue   chan Record
	dropped atomic.Uint64
	objects atomic.Int64 // in the queue

	// Only the goroutine of Run uses these.
	reported uint64 // how many dropped records the file has reported in Record.Dropped
	failing  bool   // the last write failed, which is logged already
}

// Open returns a log that is on, after checking that its file can be written. The file is rotated when it has limit
// bytes. Errors: dfs.Invalid.
func Open(path string, limit int64, logger hclog.Logger) (*Log, error) {
	l := Standby(path, logger)
	const on = true
	l.Configure(on, limit)
	if err := l.write(nil); err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the audit log cannot be written: %w; set audit-file to another", err)
	}
	return l, nil
}

// Standby returns a log that is off. It does not touch its file before the first record.
func Standby(path string, logger hclog.Logger) *Log {
	l := &Log{path: path, logger: logger, queue: make(chan Record, queueLength)}
	l.limit.Store(DefaultSize)
	return l
}

// Configure turns the log on or off, and sets the size at which it is rotated.
func (l *Log) Configure(on bool, limit int64) {
	l.limit.Store(limit)
	l.on.Store(on)
}

// On tells whether callers are to add records. It is false for nil.
func (l *Log) On() bool { return l != nil && l.on.Load() }

// Add queues a record. It never waits: if the queue is full, the record is dropped and counted.
func (l *Log) Add(r Record) {
	if l.objects.Add(int64(len(r.Objects))) <= maxObjects {
		select {
		case l.queue <- r:
			return
		default:
		}
	}
	l.release(r)
	l.dropped.Add(1)
}

// release subtracts the objects of a record that is not, or no longer, in the queue from l.objects.
func (l *Log) release(r Record) { l.objects.Add(-int64(len(r.Objects))) }

// Dropped counts the records that did not get into the file.
func (l *Log) Dropped() uint64 { return l.dropped.Load() }

// Run writes records until ctx has ended and none is left.
func (l *Log) Run(ctx context.Context) {
	for ctx.Err() == nil || len(l.queue) > 0 {
		select {
		case first := <-l.queue:
			l.release(first)
			l.flush(first)
		case <-ctx.Done():
		}
	}
}

// flush writes a record, and those that wait behind it, in one write. If that fails, it counts them all as dropped.
func (l *Log) flush(first Record) {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	first.Dropped = l.Dropped() - l.reported
	err := encoder.Encode(first)
	count := uint64(1)
	for err == nil && len(l.queue) > 0 && lines.Len() < writeAtOnce {
		next := <-l.queue
		l.release(next)
		err = encoder.Encode(next)
		count++
	}
	if err == nil {
		err = l.write(dfs.PrintableJSON(lines.Bytes()))
	}
	if err != nil && !l.failing {
		l.logger.Error("the audit log cannot be written; its lines are dropped until it can", "error", err)
	}
	l.failing = err != nil
	if l.failing {
		l.dropped.Add(count)
		return
	}
	l.reported += first.Dropped
}

// write appends lines to the file, after rotating it if it is full. It opens the file each time, so that other
// programs may move it away.
func (l *Log) write(lines []byte) error {
	size := int64(0)
	if info, err := os.Stat(l.path); err == nil {
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", l.path)
		}
		size = info.Size()
	}
	if size >= l.limit.Load() {
		if err := l.rotate(); err != nil {
			return err
		}
		size = 0
	}
	file, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if _, err = file.Write(lines); err != nil {
		err = errors.Join(err, file.Truncate(size)) // leave no half line
	}
	return errors.Join(err, file.Close())
}

func (l *Log) rotate() error {
	name := func(n int) string { return l.path + "." + strconv.Itoa(n) }
	for n := keptFiles; n > 1; n-- {
		if err := os.Rename(name(n-1), name(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return os.Rename(l.path, name(1))
}
