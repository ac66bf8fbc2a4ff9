package fsm

import (
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// ObjectRead is a read by key that a notification rule wants to hear of. It describes the object
// itself, which may have changed before the read is in the log.
type ObjectRead struct {
	ref   ObjectRef
	event Notification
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
// without its content; nil if no rule wants that.
func (v View) ReadOf(ref ObjectRef, found *Object, content bool) (read *ObjectRead) {
	if v.state.buckets.Notifying == 0 || found.Marker {
		return nil
	}
	if operation := v.Context().Get(iam.Operation); operation != "" && operation != "GetObject" && operation != "HeadObject" {
		return nil
	}
	name := iam.ObjectInspected
	if content {
		name = iam.ObjectRead
	}
	ref.Version = found.VersionID
	v.state.routeEvent(ref.Bucket, ref.Key, Notification{Name: name}, func(string, Notification) {
		if n := v.versionOf(&ref); n != nil {
			read = &ObjectRead{ref, v.state.eventAbout(name, n)}
			read.event.Principal = string(v.Key())
			read.event.Address = v.Context().Get(iam.Address)
		}
	})
	return read
}

// AnnounceReads queues the events of reads that the leader has served.
type AnnounceReads struct{ Reads []ObjectRead }

func (c *AnnounceReads) code(x *codec.Coder) { codec.List(x, &c.Reads, (*ObjectRead).code) }

func (c *AnnounceReads) apply(tx *transaction) (Result, error) {
	for _, read := range c.Reads {
		read.event.Time = tx.clock
		read.event.VersionID = read.ref.Version.String()
		tx.routeEvent(read.ref.Bucket, read.ref.Key, read.event, tx.outbox.Add)
	}
	return Result{}, nil
}
