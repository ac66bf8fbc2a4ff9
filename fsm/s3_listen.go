package fsm

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/internal/outbox"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// A listener is a client that streams the events of s3_notify.go without a notification rule. This file decides
// which events a listener may receive ("hear").
//
// The caller chooses the position from which it listens, so the events may be older than its rights. Each record
// therefore has the keys and the bucket settings of its time, and is authorized twice: by those, and by the
// present ones. The caller hears what both allow.
//
// A gap is a record that stands for the events of a tree that was too large to announce (maxAnnounced).

// maxHeardBytes bounds the records of one call of Machine.Listen.
const maxHeardBytes = 512 << 10

// Listener is a request for the events of one bucket, or of all.
type Listener struct {
	Root           dfs.Path // the directory of the buckets
	Dir            dfs.Path // that of the bucket, or Root
	Prefix, Suffix string   // of the keys
	Events         []string // their names, like iam.ObjectPut
}

// watched returns the lowest directory that has all keys with the prefix.
func (l *Listener) watched() dfs.Path {
	if l.Dir == l.Root {
		return l.Root
	}
	dir, _ := dfs.SplitKey(l.Dir, l.Prefix)
	return dir
}

// Listen returns the next batch of events that a caller hears from the position since on, and the position at which
// to go on. The position "" is the present. Errors: dfs.TooLate if events are missing.
func (m *Machine) Listen(by access.Caller, l *Listener, since string) (heard []Notification, next string, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v, err := m.state.As(by)
	if err != nil {
		return nil, "", err
	}
	if err := v.authorizeListening(l); err != nil {
		return nil, "", err
	}
	from := m.history.End()
	if since != "" {
		if from, err = outbox.ParsePosition(since); err != nil {
			return nil, "", err
		}
	}
	records, err := m.history.Since(from)
	if err != nil {
		return nil, "", err
	}
	bytes := 0
	for i := range records {
		r := &records[i]
		missed := r.Gap && l.misses(r) && v.knowsOfGap(by, l, r)
		// End the batch before a gap, so that its events are delivered, and only the next call fails.
		if len(heard) > 0 && (missed || bytes >= maxHeardBytes) {
			return heard, r.At.String(), nil
		}
		if missed {
			return nil, "", dfs.Errorf(dfs.TooLate, "a directory with more than %d names has come or gone at once, without events; listen from now on, and list the bucket", maxAnnounced)
		}
		if e, ok := v.hears(by, l, r); ok {
			heard = append(heard, e)
			bytes += r.Bytes()
		}
	}
	return heard, m.history.End().String(), nil
}

// misses tells whether a gap may stand for events that the listener wants.
func (l *Listener) misses(gap *outbox.Record) bool {
	if strings.HasPrefix(l.Root.String()+"/", gap.Key+"/") { // the tree is the directory of the buckets, or above it
		return true
	}
	kind, _, _ := strings.Cut(gap.Name, ":") // such as ObjectCreated
	wantsKind := slices.ContainsFunc(l.Events, func(name string) bool { return strings.HasPrefix(name, kind) })
	_, key, inside := l.split(gap.Key + "/")
	overlapsPrefix := strings.HasPrefix(key, l.Prefix) || strings.HasPrefix(l.Prefix, key)
	return wantsKind && inside && overlapsPrefix
}

// split divides a path into a bucket's name and a key, which is "" for the bucket itself. Ok tells whether the
// listener watches that bucket.
func (l *Listener) split(name string) (bucket, key string, ok bool) {
	rest, ok := strings.CutPrefix(name, strings.TrimSuffix(l.Root.String(), "/"))
	if !ok || !strings.HasPrefix(rest, "/") {
		return "", "", false
	}
	bucket, key, _ = strings.Cut(rest[1:], "/")
	return bucket, key, l.Dir == l.Root || bucket == l.Dir.Name()
}

// listenRequest returns the access request for listening to a bucket. A grant to read the watched directory allows
// it. A grant to dfs.Anonymous does not, because events reveal who has done what, and from where.
func (v View) listenRequest(l *Listener, bucket dfs.Path) *access.Request {
	q := v.request(iam.ListenBucketNotification, dfs.RightRead, bucket, "")
	q.Versions = true // so that no grant to dfs.Anonymous counts
	if l.Dir == bucket {
		q.Path = l.watched()
	}
	return q
}

// listenRequestFor is listenRequest for all that a listener asks for.
func (v View) listenRequestFor(l *Listener) (*access.Request, error) {
	if l.Dir != l.Root {
		return v.listenRequest(l, l.Dir), nil
	}
	bucket, err := l.Root.Join("*") // only a right to all buckets covers this name
	return v.listenRequest(l, bucket), err
}

// authorizeListening admits a caller who may listen, or may list all that is watched.
func (v View) authorizeListening(l *Listener) error {
	q, err := v.listenRequestFor(l)
	if err != nil {
		return err
	}
	if v.Allows(q) {
		return nil
	}
	err = cmp.Or(v.undenied(q), v.AuthorizeListing(l.watched(), "", false))
	if dfs.CodeOf(err) == dfs.NotFound { // a client would take NotFound to mean that the leader is too old to listen
		return dfs.Errorf(dfs.Forbidden, "key %s may not listen; it needs the grant read:%s, or a policy that allows %s", v.Key(), l.watched(), q.Action)
	}
	return err
}

// selects returns the bucket and the key of a record that the listener asks for.
func (l *Listener) selects(r *outbox.Record) (bucket dfs.Path, key string, ok bool) {
	name, key, ok := l.split(r.Key)
	if !ok || r.Gap || !slices.Contains(l.Events, r.Name) || !s3meta.IsBucketName(name) {
		return bucket, "", false
	}
	ofBucket := r.Name == iam.BucketCreated || r.Name == iam.BucketRemoved
	if ofBucket != (key == "") { // the event of a bucket must have no key, and any other event must have one
		return bucket, "", false
	}
	matchesFilter := strings.HasPrefix(key, l.Prefix) && strings.HasSuffix(key, l.Suffix)
	if !ofBucket && !matchesFilter {
		return bucket, "", false
	}
	bucket, err := l.Root.Join(name) // a key can be longer than a path
	return bucket, key, err == nil
}

// hears returns the event of a record, with as much as the caller may know of it. Ok is false if the listener does
// not ask for the event, or may not hear it.
func (v View) hears(by access.Caller, l *Listener, r *outbox.Record) (e Notification, ok bool) {
	bucket, key, ok := l.selects(r)
	if !ok || !v.hearsPrivate(l.watched(), dfs.KeyPath(bucket, key), r) {
		return e, false
	}
	requested := v.eventRequests(l, r, bucket, key)
	heard := min(v.hearing(requested, r), v.hearingThen(by, requested, r))
	if heard == hearsNothing {
		return e, false
	}
	e = r.Event
	e.Bucket = bucket.Name()
	e.Key = key
	// The high bits are the log index, and the low bits are the event's number within that entry.
	e.Sequence = r.At.Index<<sequenceShift + min(r.At.Count, 1<<sequenceShift-1)
	if heard == hearsChange {
		e.Principal = ""
		e.Address = ""
	} else if scopes := requested.listen.Above; len(scopes) > 0 && scopes[len(scopes)-1].Dir == bucket {
		e.Owner = scopes[len(scopes)-1].Bucket.Owner
	}
	return e, true
}

// knowsOfGap tells whether a caller may learn of a gap. If every gap were reported, a caller could guess the names
// of past directories: it would try prefixes, and see for which of them Listen fails.
func (v View) knowsOfGap(by access.Caller, l *Listener, gap *outbox.Record) bool {
	name, key, inside := l.split(gap.Key)
	bucket, err := l.Root.Join(name)
	if !inside || key == "" || err != nil { // the gap is no directory inside a watched bucket
		return true
	}
	if !v.hearsPrivate(l.watched(), dfs.KeyPath(bucket, key), gap) {
		return false
	}
	return v.hearingThen(by, v.eventRequests(l, gap, bucket, ""), gap) != hearsNothing
}

// hearing is how much of an event a caller may know.
type hearing int

const (
	hearsNothing hearing = iota
	hearsChange          // what it could find out by listing and reading, so not who has caused the event
	hearsAll
)

// eventRequests are the access requests that decide who hears an event.
type eventRequests struct {
	listen, listWatched access.Request
	ofObject            bool // else the next two are not asked
	get, list           access.Request
}

// eventRequests builds the requests for an event. The key is "" for an event about a bucket.
func (v View) eventRequests(l *Listener, r *outbox.Record, bucket dfs.Path, key string) eventRequests {
	q := eventRequests{
		listen:      *v.listenRequest(l, bucket),
		listWatched: *v.request(iam.ListBucket, dfs.RightRead, l.watched(), "/"),
		ofObject:    key != "",
		get:         *v.objectRequest(iam.GetObject, dfs.RightRead, bucket, key, nil),
		list:        *v.objectRequest(iam.ListBucket, dfs.RightRead, bucket, key, nil),
	}
	q.get.Object = tagsOf(r)
	return q
}

// hearing decides how much of an event the caller may know.
func (v View) hearing(q eventRequests, r *outbox.Record) hearing {
	switch {
	case v.Denies(&q.listen), q.ofObject && (v.Denies(&q.get) || v.Denies(&q.list)): // any deny wins
		return hearsNothing
	case v.Allows(&q.listen):
		return hearsAll
	case iam.IsRead(r.Name), !v.Allows(&q.listWatched): // a listing shows no reads; and the caller must be allowed to list
		return hearsNothing
	case q.ofObject && iam.DescribesObject(r.Name) && !v.Allows(&q.get): // it tells what only a reader may know
		return hearsNothing
	}
	return hearsChange
}

// hearingThen is like hearing, but decides by the keys, the bucket settings and the clock at the time of the record.
func (v View) hearingThen(by access.Caller, q eventRequests, r *outbox.Record) hearing {
	if by.Context.Get(iam.Time) != "" {
		by.Context = by.Context.At(time.UnixMilli(r.Time))
	}
	rights, err := v.state.keys.RightsThen(r.Keys, by)
	if err != nil { // the key did not exist, or was disabled
		return hearsNothing
	}
	v.Rights = v.state.withBlocks(rights.WithPrivateSnapshots())
	q.listen.Above = r.Above
	q.listWatched.Above = r.Above
	q.get.Above = r.Above
	q.list.Above = r.Above
	return v.hearing(q, r)
}

// HearsReads tells whether a caller may hear the read events that a listener asks for. That takes the right to
// listen; the right to list is not enough.
func (m *Machine) HearsReads(by access.Caller, l *Listener) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v, err := m.state.As(by)
	if err != nil {
		return false
	}
	q, err := v.listenRequestFor(l)
	return err == nil && v.Allows(q)
}

// WantsRead tells whether a read must be announced: a notification rule matches it, or a listener would hear it.
func (m *Machine) WantsRead(read *ObjectRead, listeners iter.Seq2[access.Caller, *Listener]) bool {
	if read.hasRule {
		return true
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	r := outbox.Record{Event: read.event}
	r.Key = strings.TrimSuffix(read.ref.Bucket.String(), "/") + "/" + read.ref.Key
	for by, l := range listeners {
		bucket, key, ok := l.selects(&r)
		if !ok {
			continue
		}
		v, err := m.state.As(by)
		if err == nil && v.hearing(v.eventRequests(l, &r, bucket, key), &r) != hearsNothing {
			return true
		}
	}
	return false
}

// sequenceShift is how many bits of a listener's sequence number count the events of one log entry.
const sequenceShift = 20

// tagsOf returns the tags of a record's object, for the conditions of policies. It returns nil if they are unknown.
func tagsOf(r *outbox.Record) *dfs.Attributes {
	attributes, err := dfs.NewAttributes(map[string]string{dfs.AttrTags: r.Tags})
	if err != nil || !r.TagsKnown {
		return nil
	}
	return &attributes
}

// WithListeners returns a view in which ReadOf and AwaitsFinish count listeners like rules. The function
// wanted tells whether a listener wants an event at a path.
func (v View) WithListeners(wanted func(event string, path dfs.Path) bool) View {
	v.listened = &wanted
	return v
}

func (v View) hasListener(event string, path dfs.Path) bool {
	return v.listened != nil && *v.listened != nil && (*v.listened)(event, path)
}
