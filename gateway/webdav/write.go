package webdav

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxFile = dfs.MaxChunksPerFile * dfs.MaxChunkSize // bytes

// mtimeHeader is how the clients of ownCloud and Nextcloud, and rclone, give a PUT its time.
const mtimeHeader = "X-OC-Mtime"

func (c *request) put() error {
	switch {
	case c.entry.IsDir() || strings.HasSuffix(c.Request.URL.Path, "/"):
		return refuse(http.StatusMethodNotAllowed, "%.200q names a directory; make one with MKCOL, or add the name of a file", c.Request.URL.Path)
	case c.header("Content-Range") != "":
		return dfs.Errorf(dfs.Invalid, "a part of a file cannot be put; send all of it, without Content-Range")
	}
	size, err := c.announced()
	if err := cmp.Or(err, c.checkChange()); err != nil {
		return err
	}
	least := size/dfs.MaxChunksPerFile + 1 // the smallest chunk size with which the file fits
	if size < 0 {
		least = gateway.UnknownSizeChunk
	}
	allowance, err := c.AllowanceFor(c.user, size, least)
	if err != nil {
		return err
	}
	// The file is addressed by its path. With its inode, the commit would follow a pinned file to wherever it is
	// moved meanwhile. Anchor 1 requires the parent directory to exist.
	options := client.UploadOptions{Size: size, ExactSize: true, Overwrite: c.exists || c.header("If-None-Match") == "", Anchor: 1, If: c.condition}
	if options.Attributes, err = lasting(c.entry.Attributes, c.header(mtimeHeader)); err != nil {
		return err
	}
	if c.exists && c.entry.Replication != dfs.DefaultReplication { // the default makes do with fewer DataNodes
		options.Replication = &c.entry.Replication
	}
	options.Check = func() error {
		if size >= 0 && c.In != size {
			return dfs.Errorf(dfs.Invalid, "%d bytes were announced and %d have come, so nothing is stored; send the file again", size, c.In)
		}
		return nil
	}
	allowance.Shape(&options)
	c.Stream()
	result, err := c.user.Upload(c.Context, c.path.String(), &announcedBody{body: c.Exchange, size: size}, options)
	if err != nil {
		return c.explainChange(err)
	}
	c.Header().Set("ETag", gateway.ETag(client.Entry{Version: result.Version}))
	if c.header(mtimeHeader) != "" {
		c.Header().Set(mtimeHeader, "accepted")
	}
	c.placed(c.resource)
	return nil
}

// lasting returns the attributes that a file keeps when it gets another content, with the
// time of mtimeHeader unless that is "".
func lasting(attributes client.Attributes, mtime string) (client.Attributes, error) {
	all := maps.Collect(attributes.All())
	packed, err := dfs.NewAttributes(all)
	if err != nil {
		return client.Attributes{}, err
	}
	for _, name := range slices.Concat(packed.OfContent(), packed.OfUpload()) {
		delete(all, name)
	}
	if mtime != "" {
		const lastSecond = 253402300799        // of the year 9999
		whole, _, _ := strings.Cut(mtime, ".") // some clients send a fraction
		seconds, err := strconv.ParseInt(whole, 10, 64)
		if err != nil || seconds < 0 || seconds > lastSecond {
			return client.Attributes{}, dfs.Errorf(dfs.Invalid, "%s is a time in seconds since 1970, not %.40q", mtimeHeader, mtime)
		}
		all[dfs.AttrMTime] = dfs.FormatTime(time.Unix(seconds, 0))
	}
	return client.NewAttributes(all)
}

// announcedBody fails as soon as more has come than the allowance was chosen for.
type announcedBody struct {
	body       io.Reader
	size, read int64 // bytes; size is -1 when none was announced
}

func (b *announcedBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if b.read += int64(n); b.size >= 0 && b.read > b.size {
		return 0, dfs.Errorf(dfs.Invalid, "%d bytes were announced and more have come, so nothing is stored; send the file again", b.size)
	}
	return n, err
}

// announced returns the size of the body, or -1. Finder sends it chunked, and says the size in a
// header of its own; a proxy that drops such a body must not empty the file.
func (c *request) announced() (int64, error) {
	size := c.Request.ContentLength
	if said, err := strconv.ParseUint(c.header("X-Expected-Entity-Length"), 10, 63); err == nil {
		size = int64(said)
	}
	if size >= maxFile {
		return 0, dfs.Errorf(dfs.TooLarge, "a file must have less than %d bytes; split it", int64(maxFile))
	}
	return size, nil
}

// placed responds to a request that has stored something: with 204 if the resource existed before, and else with
// 201.
func (c *request) placed(seen resource) {
	if seen.exists {
		c.WriteHeader(http.StatusNoContent)
	} else {
		c.WriteHeader(http.StatusCreated)
	}
}

func (c *request) mkcol() error {
	if n, _ := c.Read(make([]byte, 1)); n > 0 {
		return refuse(http.StatusUnsupportedMediaType, "MKCOL takes no body; set properties with PROPPATCH")
	}
	if err := c.checkChange(); err != nil {
		return err
	}
	err := c.user.MkdirWith(c.Context, c.path.String(), client.MkdirOptions{If: c.condition})
	if errors.Is(err, client.ErrExists) {
		return rejection{err, http.StatusMethodNotAllowed}
	} else if err != nil {
		return c.explainChange(err)
	}
	c.WriteHeader(http.StatusCreated)
	return nil
}

// checkRemoval validates a DELETE or a MOVE, which both take something away from its path.
func (c *request) checkRemoval() error {
	if c.protocol.root.Is(c.path) {
		return dfs.Errorf(dfs.Forbidden, "the root cannot be deleted or moved; name something in it")
	}
	if whole, err := c.deep(); c.entry.IsDir() && (err != nil || !whole) {
		return dfs.Errorf(dfs.Invalid, "a directory goes with all that is in it; leave the Depth header out")
	}
	return cmp.Or(c.requireExists(), c.checkChange())
}

// deep reads a Depth header that may be 0 or infinity.
func (c *request) deep() (bool, error) {
	switch strings.ToLower(c.header("Depth")) {
	case "0":
		return false, nil
	case "", "infinity":
		return true, nil
	}
	return false, dfs.Errorf(dfs.Invalid, "the Depth of %s must be 0 or infinity", c.Request.Method)
}

func (c *request) delete() error {
	if err := c.checkRemoval(); err != nil {
		return err
	}
	err := c.user.Delete(c.Context, c.path.String(), client.DeleteOptions{Recursive: true, If: c.condition})
	if missing(err) {
		return err
	} else if err != nil {
		return c.explainChange(err)
	}
	c.releaseRemoved()
	c.WriteHeader(http.StatusNoContent)
	return nil
}

// destination looks up the destination of a COPY or MOVE, and returns how to place the result there.
func (c *request) destination() (to resource, how client.Placing, err error) {
	overwrite := strings.ToUpper(cmp.Or(c.header("Overwrite"), "T"))
	if c.header("Destination") == "" || overwrite != "T" && overwrite != "F" {
		return to, how, dfs.Errorf(dfs.Invalid, "%s needs a Destination header, and Overwrite must be T or F", c.Request.Method)
	}
	name, err := c.local(c.header("Destination"))
	if err != nil {
		return to, how, err
	}
	c.Subject += " -> " + name
	if to, err = c.find(name, false); err == nil && (to.path.Within(c.path) || c.path.Within(to.path)) {
		err = dfs.Errorf(dfs.Forbidden, "source and destination are the same, or one contains the other; choose another destination")
	}
	return to, client.Placing{ReplaceAll: overwrite == "T", If: c.condition}, err
}

func (c *request) move() error {
	if err := c.checkRemoval(); err != nil {
		return err
	}
	to, how, err := c.destination()
	if err != nil {
		return err
	}
	if err := c.user.RenameWith(c.Context, c.path.String(), to.path.String(), how); err != nil {
		return c.explainChange(err)
	}
	c.releaseRemoved()
	c.placed(to)
	return nil
}

func (c *request) copy() error {
	deep, err := c.deep()
	if err := cmp.Or(err, c.requireExists(), c.checkChange()); err != nil {
		return err
	}
	to, how, err := c.destination()
	if err != nil {
		return err
	}
	if !to.exists { // the cluster would make the parent, and WebDAV must not
		_, err = c.user.Stat(c.Context, to.path.Parent().String())
	}
	switch {
	case err != nil: // the parent is missing, or cannot be seen
	case deep || !c.entry.IsDir():
		err = c.user.CopyAll(c.Context, c.path.String(), to.path.String(), how)
	default: // a directory with Depth 0
		err = c.copyEmpty(to, how)
	}
	if err != nil {
		return c.explainChange(err)
	}
	c.placed(to)
	return nil
}

// copyEmpty copies a directory without what is in it. No command replaces something with an empty
// directory, so that takes two steps, and the first can be undone from the trash.
func (c *request) copyEmpty(to resource, how client.Placing) error {
	how.If.Version = 0 // the version is the source's, and these steps change the destination
	if to.exists && how.ReplaceAll {
		if err := c.user.Delete(c.Context, to.path.String(), client.DeleteOptions{Recursive: true, If: how.If}); err != nil {
			return err
		}
	}
	return c.user.MkdirWith(c.Context, to.path.String(), client.MkdirOptions{Attributes: c.entry.Attributes, If: how.If})
}
