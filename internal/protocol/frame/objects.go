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
	Object = Kind[WantedObject, protocol.Object]{protocol.BatchObject, protocol.GetObject, (*WantedObject).code, codeObject, nil}.next((*WantedObject).code, codeObject2)
	// Objects asks for pages of buckets.
	Objects = Kind[ObjectQuery, protocol.ObjectPage]{protocol.BatchObjects, protocol.ListObjects, (*ObjectQuery).code, objectPageOf(codeObject), nil}.next((*ObjectQuery).code, objectPageOf(codeObject2))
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
	if codec.UpTo(x, &q.Limit, protocol.MaxListLimit); x.Reads() && q.Limit < 1 {
		x.Fail()
	}
}

func codeObjectPut(r *protocol.PutReply, x *codec.Coder) {
	Put.response(r, x)
	x.VersionID(&r.VersionID)
}

func codeObject(o *protocol.Object, x *codec.Coder) {
	codePath(&o.Name, x)
	if x.Bool(&o.Prefix); o.Prefix { // a common prefix has only its name
		return
	}
	nameless := o.Entry // a key can be longer than a name
	nameless.Name = ""
	if Stat.response(&nameless, x); x.Reads() {
		nameless.Name = o.Name
		o.Entry = nameless
	}
	x.VersionID(&o.VersionID)
	x.Bool(&o.DeleteMarker)
	x.Bool(&o.Latest)
	x.ObjectLock(&o.Lock)
	codec.Optional(x, &o.Content, func(x *codec.Coder, f *protocol.File) { Get.response(f, x) })
}

// codeObject2 adds the time that S3 shows, as 0 if there is none.
func codeObject2(o *protocol.Object, x *codec.Coder) {
	if codeObject(o, x); o.Prefix {
		return
	}
	milliseconds := dfs.MillisOf(o.Modified)
	if x.Int(&milliseconds); x.Reads() && milliseconds != 0 {
		o.Modified = time.UnixMilli(milliseconds).UTC()
	}
}

func objectPageOf(object func(*protocol.Object, *codec.Coder)) func(*protocol.ObjectPage, *codec.Coder) {
	return func(p *protocol.ObjectPage, x *codec.Coder) {
		codec.ListUpTo(x, &p.Objects, protocol.MaxListLimit, object)
		codePath(&p.NextKey, x)
		x.VersionID(&p.NextVersion)
	}
}
