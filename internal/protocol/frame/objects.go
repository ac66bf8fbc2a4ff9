package frame

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// The kinds of batches that name files by bucket and key.
var (
	// PutObject is Put, and its responses have the version ID.
	PutObject = Kind[File, protocol.PutReply]{protocol.BatchPutObject, protocol.PutFile, Put.request, codeObjectPut, nil}
	// Object asks for versions of objects.
	Object = Kind[WantedObject, protocol.Object]{protocol.BatchObject, protocol.GetObject, (*WantedObject).code, codeObject, nil}.
		next((*WantedObject).code, codeObject2)
	// Objects asks for pages of buckets.
	Objects = Kind[ObjectQuery, protocol.ObjectPage]{protocol.BatchObjects, protocol.ListObjects, (*ObjectQuery).code, objectPageOf(codeObject), nil}.
		next((*ObjectQuery).code, objectPageOf(codeObject2))
)

// WantedObject names a version, and says whether its chunks are wanted.
type WantedObject struct {
	protocol.ObjectRef
	Content bool
}

func (w *WantedObject) code(x *codec.Coder) {
	codePath(&w.Path, x)
	x.Key(&w.Key)
	x.VersionID(&w.VersionID)
	x.Bool(&w.Content)
}

// ObjectQuery names a page of a bucket. Limit is 1 to protocol.MaxListLimit.
type ObjectQuery struct {
	Path, Prefix, Delimiter string
	Versions                bool   // also noncurrent versions and delete markers
	AfterKey                string // with AfterVersion, where the last page has ended
	AfterVersion            dfs.VersionID
	Limit                   int
}

func (q *ObjectQuery) code(x *codec.Coder) {
	codePath(&q.Path, x)
	codePath(&q.Prefix, x)
	codePath(&q.Delimiter, x)
	x.Bool(&q.Versions)
	codePath(&q.AfterKey, x)
	x.VersionID(&q.AfterVersion)
	codec.UpTo(x, &q.Limit, protocol.MaxListLimit)
	if x.Reads() && q.Limit < 1 {
		x.Fail()
	}
}

func codeObjectPut(r *protocol.PutReply, x *codec.Coder) {
	Put.response(r, x)
	x.VersionID(&r.VersionID)
}

func codeObject(o *protocol.Object, x *codec.Coder) {
	codePath(&o.Name, x)
	x.Bool(&o.Prefix)
	if o.Prefix { // a common prefix has only its name
		return
	}
	// Code the entry as Stat does, but without its Name. That is a key, coded above, and may be too long for Stat.
	nameless := o.Entry
	nameless.Name = ""
	Stat.response(&nameless, x)
	if x.Reads() {
		nameless.Name = o.Name
		o.Entry = nameless
	}
	x.VersionID(&o.VersionID)
	x.Bool(&o.DeleteMarker)
	x.Bool(&o.Latest)
	x.ObjectLock(&o.Lock)
	codec.Optional(x, &o.Content, func(x *codec.Coder, f *protocol.File) { Get.response(f, x) })
}

// codeObject2 is codeObject followed by Modified, which is 0 for the zero time.
func codeObject2(o *protocol.Object, x *codec.Coder) {
	codeObject(o, x)
	if o.Prefix {
		return
	}
	milliseconds := dfs.MillisOf(o.Modified)
	x.Int(&milliseconds)
	if x.Reads() && milliseconds != 0 {
		o.Modified = time.UnixMilli(milliseconds).UTC()
	}
}

// objectPageOf returns the function that codes a response of Objects, given the function that codes one object.
func objectPageOf(object func(*protocol.Object, *codec.Coder)) func(*protocol.ObjectPage, *codec.Coder) {
	return func(p *protocol.ObjectPage, x *codec.Coder) {
		codec.ListUpTo(x, &p.Objects, protocol.MaxListLimit, object)
		codePath(&p.NextKey, x)
		x.VersionID(&p.NextVersion)
	}
}
