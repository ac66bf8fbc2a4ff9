package s3

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// MinIO's clients listen for events, as 'mc mirror --watch' does: the response is a line of JSON for
// each, and never ends. They are made of the cluster's changes of paths. A change only says where to
// look, so an event describes the object as it is by then.

// pingInterval keeps proxies from closing a response that has no events.
const pingInterval = 10 * time.Second

// The events of buckets themselves.
const (
	bucketCreated = "BucketCreated:*"
	bucketRemoved = "BucketRemoved:*"
)

// listener is a request for events.
type listener struct {
	*call
	ctx            context.Context
	prefix, suffix string
	events         []string // like s3:ObjectCreated:*
}

func (c *call) listen() error {
	l := &listener{call: c, prefix: c.face.keyPrefix(c.query.Get("prefix")), suffix: c.query.Get("suffix"), events: c.query["events"]}
	watched, err := dfs.ParsePath(c.bucket.dir)
	if err != nil {
		return err
	}
	if c.op.on == onBucket {
		if _, err := c.bucket.entry(); err != nil {
			return err
		}
		watched, _ = dfs.SplitKey(watched, l.prefix)
	}
	since, err := c.user.LastEvent(c.Context, watched.String())
	if err != nil {
		return err
	}
	subscribed, err := c.Subscribe()
	if err != nil {
		return err
	}
	c.out.set("Content-Type", "application/json")
	if err := l.send(nil); err != nil {
		return err
	}
	var pinging sync.WaitGroup
	defer pinging.Wait()
	ctx, end := context.WithCancel(subscribed)
	defer end()
	l.ctx = ctx
	pinging.Go(func() {
		defer end()
		for dfs.Sleep(ctx, pingInterval) == nil && l.send(nil) == nil {
		}
	})
	for change, err := range c.user.Watch(ctx, watched.String(), since) {
		if err == nil {
			err = l.follow(change)
		}
		if ctx.Err() != nil { // the client has gone, or the gateway stops and the client will ask again
			break
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// send writes a line. One without records is a ping.
func (l *listener) send(records []map[string]any) error {
	line, err := json.Marshal(map[string]any{"Records": records})
	if err != nil {
		return err
	}
	return l.Push(append(line, '\n'))
}

// follow announces what a change of a path has done to objects.
func (l *listener) follow(change client.Event) error {
	switch change.Type {
	case client.EventCreate, client.EventModify:
		return l.arrived(change.Path, "")
	case client.EventDelete:
		return l.left(change.Path, change.Directory)
	case client.EventRename:
		return l.arrived(change.To, change.Path)
	case client.EventMkdir:
		if change.Tree {
			return l.arrived(change.Path, "")
		}
		return l.made(change.Path)
	}
	return nil
}

// locate returns the bucket of a path, and the key that a file there has unless its name is an alias.
func (l *listener) locate(name string) (b bucket, key string, ok bool) {
	rest, below := strings.CutPrefix(name, strings.TrimSuffix(l.face.root.String(), "/")+"/")
	bucketName, key, _ := strings.Cut(rest, "/")
	internal := strings.HasPrefix(key+"/", dfs.MultipartDir+"/")
	return l.bucketNamed(bucketName), key, below && !internal && s3meta.IsBucketName(bucketName)
}

// keysAt returns the keys that a file may have: its own, and what its name stands for if that is an alias.
func keysAt(key string) []string {
	dir, name := path.Split(key)
	escaped, isAlias := strings.CutPrefix(name, dfs.AliasPrefix)
	if rest, err := url.PathUnescape(escaped); isAlias && err == nil {
		return []string{dir + rest, key}
	}
	return []string{key}
}

// made announces a new directory, if it is a bucket or stands for an object.
func (l *listener) made(name string) error {
	b, key, ok := l.locate(name)
	switch {
	case !ok:
		return nil
	case key == "":
		return l.announce(bucketCreated, b, client.Object{})
	}
	return l.announceCurrent(b, key+"/")
}

// arrived announces the file or the tree at a path. From is where it was, or "".
func (l *listener) arrived(name, from string) error {
	b, key, ok := l.locate(name)
	e, err := l.user.Lstat(l.ctx, name)
	if err != nil && !missing(err) && !errors.Is(err, client.ErrForbidden) {
		return err
	}
	if e.IsDir() {
		return l.treeArrived(name, from)
	}
	if from != "" {
		if err := l.left(from, false); err != nil {
			return err
		}
	}
	for _, key := range keysAt(key) {
		if ok && key != "" {
			if err := l.announceCurrent(b, key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *listener) treeArrived(name, from string) error {
	if err := l.made(name); err != nil {
		return err
	}
	for e, err := range l.user.List(l.ctx, name) {
		if missing(err) || errors.Is(err, client.ErrForbidden) {
			return nil
		}
		if err != nil {
			return err
		}
		was := ""
		if from != "" {
			was = path.Join(from, e.Name)
		}
		if err := l.arrived(path.Join(name, e.Name), was); err != nil {
			return err
		}
	}
	return nil
}

// announceCurrent announces the object with a key, if there is one that the caller may read.
func (l *listener) announceCurrent(b bucket, key string) error {
	if !l.wants(iam.ObjectPut, key) {
		return nil
	}
	o, err := b.objects().Stat(l.ctx, key, "")
	if err != nil {
		return unlessAbsent(err)
	}
	return l.announce(iam.ObjectPut, b, o)
}

// left announces that the key of a path has no object any more, if that is still so.
// The objects of a directory have had events of their own, or are not known.
func (l *listener) left(name string, directory bool) error {
	b, key, ok := l.locate(name)
	switch {
	case !ok:
		return nil
	case key == "" && directory:
		return l.announce(bucketRemoved, b, client.Object{})
	case key == "", directory:
		return nil
	}
	key = keysAt(key)[0]
	o, err := b.objects().Stat(l.ctx, key, "")
	switch {
	case o.DeleteMarker:
		return l.announce(iam.DeleteMarkerCreated, b, o)
	case errors.Is(err, client.ErrNoSuchKey), errors.Is(err, client.ErrNoSuchBucket):
		return l.announce(iam.ObjectDeleted, b, client.Object{Key: key})
	}
	return unlessAbsent(err)
}

// unlessAbsent drops the error of an object that is gone, or that the caller may not read.
func unlessAbsent(err error) error {
	if err == nil || dfs.CodeOf(err) != dfs.Unauthenticated && s3err.From(err).Status < http.StatusInternalServerError {
		return nil
	}
	return err
}

// wants tells whether the request asks for an event. The key is "" for that of a bucket.
func (l *listener) wants(event, key string) bool {
	kind, _, _ := strings.Cut(event, ":")
	if key != "" && (!strings.HasPrefix(key, l.prefix) || !strings.HasSuffix(key, l.suffix)) {
		return false
	}
	// The changes of paths do not say by which request an object was made, so each kind of that gets all.
	return slices.ContainsFunc(l.events, func(wanted string) bool {
		return wanted == "s3:"+event || wanted == "s3:"+kind+":*" || event == iam.ObjectPut && strings.HasPrefix(wanted, "s3:"+kind+":")
	})
}

func (l *listener) announce(event string, b bucket, o client.Object) error {
	if !l.wants(event, o.Key) {
		return nil
	}
	about := map[string]any{"key": o.Key, "versionId": o.VersionID}
	at := time.Now()
	if event == iam.ObjectPut {
		attributes, err := dfs.NewAttributes(maps.Collect(o.Attributes.All()))
		if err != nil {
			return err
		}
		metadata := s3meta.EventMetadata(o.Key, s3meta.ForEvent(attributes))
		about["size"] = o.Size
		about["eTag"] = unquote(gateway.ETag(o.Entry))
		about["contentType"] = metadata[s3meta.AttrType]
		about["userMetadata"] = metadata
		at = o.MTime
	}
	return l.send([]map[string]any{{
		"eventVersion": "2.0", "eventSource": "aws:s3", "eventName": "s3:" + event, "eventTime": at.UTC().Format(s3xml.TimeLayout),
		"s3": map[string]any{"s3SchemaVersion": "1.0", "object": about, "bucket": map[string]any{"name": b.name, "arn": "arn:aws:s3:::" + b.name}},
	}})
}
