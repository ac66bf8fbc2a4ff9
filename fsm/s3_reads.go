package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/internal/outbox"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// ObjectRead is a read by key that a rule or a listener wants to hear of. It describes the object
// itself, which may have changed before the read is in the log.
type ObjectRead struct {
	ref   ObjectRef
	event Notification

	hasRule bool // a notification rule matches the read; this field is not encoded into the log
}

func (r *ObjectRead) code(x *codec.Coder) {
	r.ref.code(x)
	codec.Text(x, &r.event.Name, dfs.MaxNameLength)
	x.Int(&r.event.Size)
	codec.Text(x, &r.event.ETag, dfs.MaxETagLength)
	x.Attributes(&r.event.Metadata)
	codec.Text(x, &r.event.Principal, dfs.MaxNameLength)
	codec.Text(x, &r.event.Address, iam.MaxContext)
}

// ReadOf returns what AnnounceReads needs for a version that the caller has just read, with or
// without its content; nil if no rule and no listener asks for that.
func (v View) ReadOf(ref ObjectRef, found *Object, content bool) *ObjectRead {
	name := iam.ObjectInspected
	if content {
		name = iam.ObjectRead
	}
	hasRule := false
	if v.state.buckets.Notifies() {
		v.state.routeEvent(ref.Bucket, ref.Key, Notification{Name: name}, func(string, Notification) { hasRule = true })
	}
	if found.Marker {
		return nil
	}
	if !hasRule && !v.hasListener(name, dfs.KeyPath(ref.Bucket, ref.Key)) {
		return nil
	}
	// Other S3 operations may read an object as one of their steps. That makes no read event.
	if operation := v.Context().Cause(); operation != "" && operation != "GetObject" && operation != "HeadObject" {
		return nil
	}
	ref.Version = found.VersionID
	n := v.versionOf(&ref)
	if n == nil {
		return nil
	}
	read := &ObjectRead{ref: ref, event: v.state.eventAbout(name, n), hasRule: hasRule}
	read.event.Principal = string(v.Key())
	read.event.Address = v.Context().Get(iam.Address)
	return read
}

// AnnounceReads queues the events of reads that the leader has served.
type AnnounceReads struct{ Reads []ObjectRead }

func (c *AnnounceReads) code(x *codec.Coder) { codec.List(x, &c.Reads, (*ObjectRead).code) }

func (c *AnnounceReads) apply(tx *transaction) (Result, error) {
	for _, read := range c.Reads {
		read.event.Time = tx.clock
		read.event.VersionID = read.ref.Version.String()
		tx.announce(read.ref.Bucket, read.ref.Key, read.event, outbox.Record{Event: read.event})
	}
	return Result{}, nil
}
