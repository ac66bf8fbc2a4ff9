package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/internal/outbox"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// A listener gets the events of notify.go without a rule. This file says who hears which.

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

// Listen returns the first of the events that a caller hears from a position on, and the position
// behind them. The position "" is the present. Errors: dfs.TooLate if events are missing.
func (m *Machine) Listen(by access.Caller, l *Listener, since string) (heard []Notification, next string, err error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v, err := m.state.As(by)
	if err != nil {
		return nil, "", err
	}
	if err := v.demandListening(l); err != nil {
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
		missed := r.Gap && l.misses(r)
		if len(heard) > 0 && (missed || bytes >= maxHeardBytes) {
			return heard, r.At.String(), nil
		}
		if missed {
			return nil, "", dfs.Errorf(dfs.TooLate, "a directory with more than %d names has come or gone at once, without events; listen from now on, and list the bucket", maxAnnounced)
		}
		if e, ok := v.hears(l, r); ok {
			heard = append(heard, e)
			bytes += r.Bytes()
		}
	}
	return heard, m.history.End().String(), nil
}

// misses tells whether a gap may stand for events that the listener wants.
func (l *Listener) misses(gap *outbox.Record) bool {
	if strings.HasPrefix(l.Root.String()+"/", gap.Key+"/") {
		return true
	}
	kind, _, _ := strings.Cut(gap.Name, ":")
	wantsKind := slices.ContainsFunc(l.Events, func(name string) bool { return strings.HasPrefix(name, kind) })
	_, key, inside := l.split(gap.Key + "/")
	return wantsKind && inside && (strings.HasPrefix(key, l.Prefix) || strings.HasPrefix(l.Prefix, key))
}

// split returns the bucket and the key of a path, if it lies in Dir or is that of a bucket there.
func (l *Listener) split(name string) (bucket, key string, ok bool) {
	rest, ok := strings.CutPrefix(name, strings.TrimSuffix(l.Root.String(), "/"))
	if !ok || !strings.HasPrefix(rest, "/") {
		return "", "", false
	}
	bucket, key, _ = strings.Cut(rest[1:], "/")
	return bucket, key, l.Dir == l.Root || bucket == l.Dir.Name()
}

// listenRequest asks for the right to listen to a bucket. A grant to read what is watched gives it,
// but no grant to everybody does: events say who has done what, and from where.
func (v View) listenRequest(l *Listener, bucket dfs.Path) *access.Request {
	q := v.request(iam.ListenBucketNotification, dfs.RightRead, bucket, "")
	q.Versions = true
	if l.Dir == bucket {
		q.Path = l.watched()
	}
	return q
}

// demandListening admits a caller who may listen, or may list all that is watched.
func (v View) demandListening(l *Listener) error {
	bucket := l.Dir
	if l.Dir == l.Root { // only a right to all buckets covers this name
		var err error
		if bucket, err = l.Root.Join("*"); err != nil {
			return err
		}
	}
	q := v.listenRequest(l, bucket)
	if v.Allows(q) {
		return nil
	}
	err := cmp.Or(v.undenied(q), v.DemandListing(l.watched(), "", false))
	if dfs.CodeOf(err) == dfs.NotFound { // to a client that means a leader without this route
		return dfs.Errorf(dfs.Forbidden, "key %s may not listen; it needs the grant read:%s, or a policy that allows %s", v.Key(), l.watched(), q.Action)
	}
	return err
}

// hears returns the event of a record as the listener gets it, if it does.
func (v View) hears(l *Listener, r *outbox.Record) (e Notification, ok bool) {
	name, key, ok := l.split(r.Key)
	if !ok || r.Gap || !slices.Contains(l.Events, r.Name) || !s3meta.IsBucketName(name) {
		return e, false
	}
	bucket, err := l.Root.Join(name)
	if err != nil { // a key can be longer than a path
		return e, false
	}
	ofBucket := r.Name == iam.BucketCreated || r.Name == iam.BucketRemoved
	if ofBucket != (key == "") || !ofBucket && (!strings.HasPrefix(key, l.Prefix) || !strings.HasSuffix(key, l.Suffix)) {
		return e, false
	}
	listen := v.listenRequest(l, bucket)
	get := v.objectRequest(iam.GetObject, dfs.RightRead, bucket, key, nil)
	get.Object = tagsOf(r)
	list := v.objectRequest(iam.ListBucket, dfs.RightRead, bucket, key, nil)
	if v.deniedThenOrNow(listen, r) || !ofBucket && (v.deniedThenOrNow(get, r) || v.deniedThenOrNow(list, r)) {
		return e, false
	}
	e = r.Event
	e.Bucket = name
	e.Key = key
	e.Sequence = r.At.Index<<sequenceShift + min(r.At.Count, 1<<sequenceShift-1)
	if scopes := listen.Above; len(scopes) > 0 && scopes[len(scopes)-1].Dir == bucket {
		e.Owner = scopes[len(scopes)-1].Bucket.Owner
	}
	if v.Allows(listen) {
		return e, true
	}
	// Without the right to listen, a caller hears only what it could find out by listing and reading.
	e.Principal = ""
	e.Address = ""
	e.Owner = ""
	if v.DemandListing(l.watched(), "", false) != nil || iam.IsRead(e.Name) {
		return e, false
	}
	return e, ofBucket || !iam.DescribesObject(e.Name) || v.Allows(get)
}

// sequenceShift is how many bits of a listener's sequence number count the events of one log entry.
const sequenceShift = 20

// tagsOf returns what conditions may know of the object of a record; nil is unknown.
func tagsOf(r *outbox.Record) *dfs.Attributes {
	attributes, err := dfs.NewAttributes(map[string]string{dfs.AttrTags: r.Tags})
	if err != nil || !r.TagsKnown {
		return nil
	}
	return &attributes
}

// deniedThenOrNow also asks the policies that a record lay under: their bucket may be gone by now.
func (v View) deniedThenOrNow(q *access.Request, r *outbox.Record) bool {
	both := *q
	both.Above = slices.Concat(q.Above, r.Above)
	return v.Denies(&both)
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
