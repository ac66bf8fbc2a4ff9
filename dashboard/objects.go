package dashboard

import (
	"cmp"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/rpc/s3client"
)

const maxLinkSeconds = 7 * 24 * 60 * 60 // as in S3

// object is a client.Object without its attributes, which may be long.
type object struct {
	Key          string            `json:"key"`
	VersionID    string            `json:"version_id"`
	Size         int64             `json:"size"`
	MTime        time.Time         `json:"mtime"`
	Latest       bool              `json:"latest"`
	DeleteMarker bool              `json:"delete_marker"`
	Prefix       bool              `json:"prefix"`
	Lock         client.ObjectLock `json:"lock"`
}

func objectOf(o client.Object) object {
	return object{o.Key, cmp.Or(o.VersionID, "null"), o.Size, o.MTime, o.Latest, o.DeleteMarker, o.Prefix, o.Lock}
}

// listObjects returns a page of what is directly below a prefix; with "deleted", also the keys
// that have only earlier versions.
func listObjects(c *call) (any, error) {
	deleted := c.query.Has("deleted")
	objects := c.bucket().List(c.ctx, client.ListObjectsOptions{Prefix: c.query.Get("prefix"), Delimiter: "/", After: c.query.Get("after"), Versions: deleted})
	return collect(objects, searchNames, func(o client.Object) string { return o.Key }, func(o client.Object) (object, bool) {
		return objectOf(o), !deleted || o.Latest || o.Prefix
	})
}

// listVersions returns a page of the versions of a key, the newest first.
func listVersions(c *call) (any, error) {
	key := c.query.Get("key")
	if err := dfs.CheckKey(key); err != nil {
		return nil, err
	}
	options := client.ListObjectsOptions{Prefix: key, Versions: true, Page: pageSize + 1}
	if options.AfterVersion = c.query.Get("after"); options.AfterVersion != "" {
		options.After = key
	}
	versions := func(yield func(client.Object, error) bool) {
		for o, err := range c.bucket().List(c.ctx, options) {
			if err == nil && o.Key != key || !yield(o, err) { // longer keys come behind it
				return
			}
		}
	}
	return collect(versions, pageSize, func(o client.Object) string { return objectOf(o).VersionID }, func(o client.Object) (object, bool) { return objectOf(o), true })
}

func restoreVersion(c *call) (any, error) {
	key, version := c.query.Get("key"), c.query.Get("version")
	o, err := c.bucket().Stat(c.ctx, key, version)
	if err == nil && o.Chunks > maxChunks {
		err = dfs.Errorf(dfs.TooLarge, "this version has more than %d chunks, too many for the dashboard; use 'dfs versions'", maxChunks)
	}
	if err != nil {
		return nil, err
	}
	_, err = c.bucket().Restore(c.ctx, key, version)
	return nil, err
}

// presign returns a link that downloads an object with the viewer's rights. It calls no gateway.
func presign(c *call) (any, error) {
	key, version := c.query.Get("key"), c.query.Get("version")
	seconds, err := c.number("seconds")
	if err != nil || seconds < 1 || seconds > maxLinkSeconds {
		return nil, dfs.Errorf(dfs.Invalid, "a link is valid for one second to seven days")
	}
	endpoint, err := dfs.ParseBaseURL(c.query.Get("endpoint"))
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "write the address of the S3 gateway like https://host:9100")
	}
	if _, err := c.bucket().Stat(c.ctx, key, version); err != nil { // a link that cannot work is refused now
		return nil, err
	}
	link, err := url.Parse(strings.ToLower(endpoint))
	if err != nil {
		return nil, err
	}
	link.Host = strings.TrimSuffix(link.Host, map[string]string{"http": ":80", "https": ":443"}[link.Scheme]) // as it is signed
	link.Path = "/" + path.Base(c.path()) + "/" + key
	accessKey := string(dfs.Anonymous) // without a secret, a gateway takes any
	if own, err := credential.ParseKey(c.key); err == nil {
		accessKey = string(own.ID)
	}
	signed, err := s3client.Presign(c.ctx, link, version, cmp.Or(c.query.Get("region"), "us-east-1"), accessKey, c.key, seconds)
	return map[string]string{"url": signed}, err
}
