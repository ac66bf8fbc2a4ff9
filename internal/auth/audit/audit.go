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
	// DefaultSize is how many bytes a file has before the next is begun.
	DefaultSize = 64 << 20
	keptFiles   = 8        // FILE.1, the newest, to FILE.8
	queueLength = 4096     // records
	maxObjects  = 64 << 10 // in all queued records
	writeAtOnce = 64 << 10 // bytes
)

// Record is one call.
type Record struct {
	Time      time.Time     `json:"time"`
	Key       dfs.KeyID     `json:"key,omitempty"`  // that was shown, also in vain
	Peer      string        `json:"peer,omitempty"` // whom a certificate names
	Address   string        `json:"address"`
	Route     string        `json:"route"`
	Paths     []dfs.Path    `json:"paths,omitempty"`
	Objects   []Object      `json:"objects,omitempty"`
	Subject   string        `json:"subject,omitempty"` // the key, node or secret that the call is about
	Code      dfs.Code      `json:"code"`              // "ok", or that of the rejection
	RequestID dfs.RequestID `json:"request_id,omitempty"`
	Index     uint64        `json:"index"`             // how far the log was applied at the response
	Dropped   uint64        `json:"dropped,omitempty"` // records that are missing before this one

	Person
	RoleARN string `json:"role_arn,omitempty"` // that a call of STS has named
	Reason  string `json:"reason,omitempty"`   // why a login was refused
}

// Person is who stands behind a key, as far as that is known.
type Person struct {
	Credential  string `json:"credential,omitempty"` // that was shown in the place of the key, or issued
	Issuer      string `json:"issuer,omitempty"`
	Sub         string `json:"sub,omitempty"`
	SessionName string `json:"session_name,omitempty"`
}

// Object is one that a call names by bucket and key.
type Object struct {
	Bucket    string `json:"bucket,omitempty"` // its path; a NameNode has that in Paths
	Key       string `json:"key,omitempty"`
	VersionID string `json:"version_id,omitempty"` // that was read, made or deleted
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

	// Of the goroutine of Run.
	told    uint64 // how many dropped records the file tells of
	failing bool
}

// Open makes sure that the file can be written. Limit is its size in bytes at which it is
// rotated. Errors: dfs.Invalid.
func Open(path string, limit int64, logger hclog.Logger) (*Log, error) {
	l := Standby(path, logger)
	l.Configure(true, limit)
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

// release takes the objects of a record out of the count, and returns the record.
func (l *Log) release(r Record) Record {
	l.objects.Add(-int64(len(r.Objects)))
	return r
}

// Dropped counts the records that did not get into the file.
func (l *Log) Dropped() uint64 { return l.dropped.Load() }

// Run writes records until ctx has ended and none is left.
func (l *Log) Run(ctx context.Context) {
	for ctx.Err() == nil || len(l.queue) > 0 {
		select {
		case first := <-l.queue:
			l.flush(l.release(first))
		case <-ctx.Done():
		}
	}
}

// flush writes a record, and those that wait behind it.
func (l *Log) flush(first Record) {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	first.Dropped = l.Dropped() - l.told
	count, err := uint64(1), encoder.Encode(first)
	for ; err == nil && len(l.queue) > 0 && lines.Len() < writeAtOnce; count++ {
		err = encoder.Encode(l.release(<-l.queue))
	}
	if err == nil {
		err = l.write(dfs.PrintableJSON(lines.Bytes()))
	}
	if err != nil && !l.failing {
		l.logger.Error("the audit log cannot be written; its lines are dropped until it can", "error", err)
	}
	if l.failing = err != nil; l.failing {
		l.dropped.Add(count)
		return
	}
	l.told += first.Dropped
}

// write opens the file each time, so that others may move it away.
func (l *Log) write(lines []byte) error {
	size := int64(0)
	if info, err := os.Stat(l.path); err == nil {
		if size = info.Size(); !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", l.path)
		}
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
