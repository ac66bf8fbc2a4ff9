package webhooks

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

const (
	// listenerMemory is how long the leader remembers a listener after its last request. A listener that comes back
	// later may have missed events; see register.
	listenerMemory = time.Minute
	maxInterests   = 4096
)

// onDemand are the events that take a log entry of their own, and so are made only if somebody wants them. They are
// reads, and iam.ObjectPut for a file that was saved through a mount.
var onDemand = []string{iam.ObjectPut, iam.ObjectRead, iam.ObjectInspected}

// interest is an event that is wanted below a directory.
type interest struct {
	event string
	dir   dfs.Path
}

// reader is a listener for read events. The leader keeps its identity, so as to record only reads that some listener
// is allowed to see.
type reader struct {
	by       access.Caller
	listener *fsm.Listener
	until    time.Time
}

// readerID is the same for all requests of one listener.
type readerID struct {
	key                                         dfs.KeyID
	root, dir                                   dfs.Path
	credential, address, prefix, suffix, events string
}

// listeners is what the leader knows of those who listen. It is safe for concurrent use.
type listeners struct {
	mu      sync.RWMutex
	until   map[interest]time.Time // when each expires
	readers map[readerID]reader
}

// reset forgets all listeners, and is called while this NameNode does not lead. A new leader does not know the
// listeners of the old leader. So reset assumes an interest in iam.ObjectPut for the whole directory of the buckets,
// until those listeners have had time to come back.
func (l *listeners) reset(buckets dfs.Path) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = map[interest]time.Time{{iam.ObjectPut, buckets}: time.Now().Add(listenerMemory)}
	l.readers = make(map[readerID]reader)
}

// expire forgets the listeners that have gone.
func (l *listeners) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(l.until, func(_ interest, until time.Time) bool { return now.After(until) })
	maps.DeleteFunc(l.readers, func(_ readerID, r reader) bool { return now.After(r.until) })
}

// record renews an interest. Errors: dfs.OverLimit.
func (l *listeners) record(i interest) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.until[i]; !known && len(l.until) >= maxInterests {
		return dfs.Errorf(dfs.OverLimit, "too many buckets have listeners; try again later, or listen to all buckets at once")
	}
	l.until[i] = time.Now().Add(listenerMemory)
	return nil
}

// recordReader renews a listener for reads. Errors: dfs.OverLimit.
func (l *listeners) recordReader(by access.Caller, listener *fsm.Listener) error {
	id := readerID{
		key: by.Key, credential: by.Credential, address: by.Context.Get(iam.Address),
		root: listener.Root, dir: listener.Dir, prefix: listener.Prefix, suffix: listener.Suffix,
		events: strings.Join(listener.Events, ","),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.readers[id]; !known && len(l.readers) >= maxInterests {
		return dfs.Errorf(dfs.OverLimit, "too many listeners ask for reads; try again later, or leave out s3:ObjectAccessed:*")
	}
	l.readers[id] = reader{by, listener, time.Now().Add(listenerMemory)}
	return nil
}

func (l *listeners) allReaders(yield func(access.Caller, *fsm.Listener) bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, r := range l.readers {
		if !yield(r.by, r.listener) {
			return
		}
	}
}

// want tells whether an event has a listener at a path, or at a directory above it.
func (l *listeners) want(event string, path dfs.Path) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.until) == 0 {
		return false
	}
	for dir := path; ; dir = dir.Parent() {
		if _, found := l.until[interest{event, dir}]; found {
			return true
		}
		if dir.IsRoot() {
			return false
		}
	}
}
