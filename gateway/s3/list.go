package s3

import (
	"net/url"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

const (
	listedBytes = 768       // of memory for an entry, besides its key
	maxPageKeys = 512 << 10 // bytes of the keys of a page
)

// listing is what all listings by key ask for.
type listing struct {
	prefix, delimiter string
	limit             int
	encoded           bool // keys are to be escaped as in a URL
}

func (c *call) parseListing(limitName string) (l listing, err error) {
	l.prefix, l.delimiter = c.query.Get("prefix"), c.query.Get("delimiter")
	encoding := c.query.Get("encoding-type")
	if l.encoded = encoding == "url"; encoding != "" && !l.encoded {
		return l, invalidArgument("Invalid Encoding Method specified in Request", "encoding-type", encoding)
	}
	l.limit, err = c.pageSize(limitName)
	return l, err
}

// shown writes a key as the caller has asked for it.
func (l listing) shown(key string) string {
	if l.encoded {
		return escapePath(key)
	}
	return key
}

// echo writes the parameters into the result, but for the limit.
func (l listing) echo(w *xmlWriter) {
	w.text("Prefix", l.shown(l.prefix))
	w.optional("Delimiter", l.shown(l.delimiter))
	if l.encoded {
		w.text("EncodingType", "url")
	}
}

func (l listing) writePrefixes(w *xmlWriter, prefixes []string) {
	for _, prefix := range prefixes {
		w.begin("CommonPrefixes")
		w.text("Prefix", l.shown(prefix))
		w.end("CommonPrefixes")
	}
}

// page is one of a listing.
type page struct {
	objects     []client.Object
	prefixes    []string
	next        string // the last key or prefix, when more follow
	nextVersion string // of that key
	bytes       int    // of all keys and prefixes
}

func (p *page) count() int { return len(p.objects) + len(p.prefixes) }

// size is about that of the XML.
func (p *page) size() int { return p.bytes + 340*len(p.objects) + 56*len(p.prefixes) + 256 }

// list returns a page. The options say where it begins, and whether it has versions.
func (c *call) list(l listing, options client.ListObjectsOptions) (out page, _ error) {
	options.Prefix, options.Delimiter, options.Page = l.prefix, l.delimiter, l.limit+1
	var last client.Object
	for o, err := range c.objects().List(c.Context, options) {
		if err != nil || l.limit == 0 {
			return out, c.notFound(client.Object{}, "", c.denied(err))
		}
		if out.count() == l.limit || out.bytes > maxPageKeys {
			out.next, out.nextVersion = last.Key, last.VersionID
			break
		}
		last, out.bytes = o, out.bytes+len(o.Key)
		if err := c.Account.Take(c.Context, listedBytes+4*int64(len(o.Key))); err != nil {
			return out, err
		}
		if o.Prefix {
			out.prefixes = append(out.prefixes, o.Key)
		} else {
			out.objects = append(out.objects, o)
		}
	}
	return out, nil
}

// object writes what listings say of one, after its key and its time. The owner may be "".
func (w *xmlWriter) object(e client.Entry, owner string) {
	w.text("ETag", gateway.ETag(e))
	if sum := s3meta.ChecksumOf(e.Attributes); sum.Value != "" {
		w.text("ChecksumAlgorithm", string(sum.Algorithm))
		w.text("ChecksumType", sum.Type())
	}
	w.number("Size", e.Size)
	if owner != "" {
		w.account("Owner", owner)
	}
	w.text("StorageClass", storageClass)
}

// listObjects serves both versions.
func (c *call) listObjects() error {
	l, err := c.parseListing("max-keys")
	if err != nil {
		return err
	}
	second, after, owner := c.query.Get("list-type") == "2", c.query.Get("marker"), c.owner()
	token := c.query.Get("continuation-token")
	if second {
		c.Operation = "ListObjectsV2"
		if after, err = url.PathUnescape(token); err != nil {
			return invalidArgument("The continuation token provided is incorrect", "continuation-token", token)
		}
		if after = max(after, c.query.Get("start-after")); !strings.EqualFold(c.query.Get("fetch-owner"), "true") {
			owner = ""
		}
	}
	p, err := c.list(l, client.ListObjectsOptions{After: after})
	if err != nil {
		return err
	}
	w := newDocument("ListBucketResult", p.size())
	w.text("Name", c.bucket)
	l.echo(&w)
	if second {
		if c.query.Has("continuation-token") {
			w.text("ContinuationToken", token)
		}
		w.optional("NextContinuationToken", escapePath(p.next))
		w.optional("StartAfter", l.shown(c.query.Get("start-after")))
		w.number("KeyCount", int64(p.count()))
	} else {
		w.text("Marker", l.shown(after))
		w.optional("NextMarker", l.shown(p.next))
	}
	w.number("MaxKeys", int64(l.limit))
	w.flag("IsTruncated", p.next != "")
	for _, o := range p.objects {
		w.begin("Contents")
		w.text("Key", l.shown(o.Key))
		w.time("LastModified", modifiedAt(o.Entry))
		w.object(o.Entry, owner)
		w.end("Contents")
	}
	l.writePrefixes(&w, p.prefixes)
	c.set("x-amz-bucket-region", c.face.config.Region)
	return c.reply(w, "ListBucketResult")
}
