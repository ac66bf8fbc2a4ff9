package s3

import (
	"cmp"
	"iter"
	"net/url"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// beyond is above every name, so a prefix with it is above all keys that have the prefix.
var beyond = strings.Repeat(string(utf8.MaxRune), dfs.MaxNameLength/utf8.UTFMax+1)

const (
	listedBytes = 768       // of memory for an entry, besides its key
	maxPageKeys = 512 << 10 // bytes of the keys of a page
)

// isObject leaves out links, and directories that nobody has put through S3.
func isObject(e client.Entry) bool {
	return e.Type == client.TypeFile || e.IsDir() && attribute(e, attrETag) != ""
}

// commonPrefix returns what a key is listed as when the delimiter follows the prefix, else "".
func commonPrefix(key, prefix, delimiter string) string {
	if at := strings.Index(key[len(prefix):], delimiter); delimiter != "" && at >= 0 {
		return key[:len(prefix)+at+len(delimiter)]
	}
	return ""
}

// walk yields what lies in the bucket, but for uploads, with its key as the Name. It begins in the
// directory of the prefix, which may be all that the caller can read.
func (c *call) walk(prefix, after string, shallow bool, page int) iter.Seq2[client.Entry, error] {
	return func(yield func(client.Entry, error) bool) {
		dir, rest := path.Split(prefix)
		from, within := strings.CutPrefix(after, dir)
		if dir != "" && checkKey(dir) != nil || !within && after > dir {
			return
		}
		if !within {
			if from = ""; rest == "" { // the directory itself comes first
				e, err := c.user.Lstat(c.Context, c.dir+"/"+dir)
				if e.Name = dir; missing(err) || (err != nil || e.IsDir()) && !yield(e, err) {
					return
				}
			}
		}
		for again := true; again; {
			again = false
			for e, err := range c.user.Walk(c.Context, c.dir+"/"+dir, client.WalkOptions{Prefix: rest, After: from, Shallow: shallow, Page: page}) {
				if e.Name = dir + e.Name; strings.HasPrefix(e.Name, dfs.MultipartDir+"/") {
					from, again = dfs.MultipartDir+"/"+beyond, true
					break
				}
				if dir != "" && missing(err) || !yield(e, c.denied(err)) {
					return
				}
			}
		}
	}
}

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
	objects  []client.Entry // with the key as the Name
	prefixes []string
	next     string // the last key or prefix, when more follow
	bytes    int    // of all keys and prefixes
}

func (p *page) count() int { return len(p.objects) + len(p.prefixes) }

// size is about that of the XML.
func (p *page) size() int { return p.bytes + 340*len(p.objects) + 56*len(p.prefixes) + 256 }

func (c *call) list(l listing, after string) (out page, _ error) {
	last := after
	if strings.HasPrefix(after, l.prefix) && commonPrefix(after, l.prefix, l.delimiter) != "" {
		after = commonPrefix(after, l.prefix, l.delimiter) + beyond
	}
	for e, err := range c.walk(l.prefix, after, l.delimiter == "/", l.limit+1) {
		if err != nil || l.limit == 0 {
			return out, err
		}
		common := commonPrefix(e.Name, l.prefix, l.delimiter)
		if common == "" && !isObject(e) || common != "" && common == last {
			continue
		}
		if out.count() == l.limit || out.bytes > maxPageKeys {
			out.next = last
			break
		}
		last, out.bytes = cmp.Or(common, e.Name), out.bytes+len(e.Name)
		if err := c.Account.Take(c.Context, listedBytes+4*int64(len(last))); err != nil {
			return out, err
		}
		if common != "" {
			out.prefixes = append(out.prefixes, common)
		} else {
			out.objects = append(out.objects, e)
		}
	}
	if out.count() == 0 { // the bucket may be missing, too
		_, err := c.statBucket(c.bucket)
		return out, err
	}
	return out, nil
}

// object writes what listings say of one, after its key. The owner may be "".
func (w *xmlWriter) object(e client.Entry, owner string) {
	w.time("LastModified", modifiedAt(e))
	w.text("ETag", gateway.ETag(e))
	if sum := checksumOf(e); sum.value != "" {
		w.text("ChecksumAlgorithm", string(sum.algorithm))
		w.text("ChecksumType", sum.kind())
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
	p, err := c.list(l, after)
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
	for _, e := range p.objects {
		w.begin("Contents")
		w.text("Key", l.shown(e.Name))
		w.object(e, owner)
		w.end("Contents")
	}
	l.writePrefixes(&w, p.prefixes)
	c.set("x-amz-bucket-region", c.face.config.Region)
	return c.reply(w, "ListBucketResult")
}
