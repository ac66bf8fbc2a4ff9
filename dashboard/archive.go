package dashboard

import (
	"archive/zip"
	"cmp"
	"encoding/json"
	"io"
	"io/fs"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file downloads many things as one ZIP file: selected objects of a bucket, or a directory. An offer function
// checks the request and returns a link; the matching send function streams the archive when the browser follows it.

const (
	maxSelection = 128 << 10 // bytes of its JSON
	maxArchived  = 10_000    // objects
)

// selection is some rows of one page of a bucket.
type selection struct {
	Keys     []string `json:"keys"`
	Prefixes []string `json:"prefixes"` // stand for all objects below them
}

// offerArchive reads a selection from the body, and returns the link of a download of it as one ZIP file. If the
// viewer may not read some objects, it returns those instead of a link: an archive without them would look
// complete.
func (d *Dashboard) offerArchive(c *request) (any, error) {
	body, err := c.body(maxSelection)
	if err != nil {
		return nil, err
	}
	var selected selection
	if err := json.Unmarshal(body, &selected); err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the selection cannot be read: %w", err)
	}
	if rows := len(selected.Keys) + len(selected.Prefixes); rows == 0 || rows > pageSize {
		return nil, dfs.Errorf(dfs.Invalid, "select 1 to %d objects and folders", pageSize)
	}
	dir := c.path()
	keys, err := c.keysOf(dir, selected)
	if err != nil {
		return nil, err
	}
	name := path.Base(dir) // of the ZIP file: the bucket, or the only selected folder
	if len(selected.Keys) == 0 && len(selected.Prefixes) == 1 {
		name = path.Base(path.Join(dir, path.Clean("/"+selected.Prefixes[0])))
	}
	rows := make([]objectError, len(keys))
	for i, key := range keys {
		rows[i].Key = key
	}
	checks := c.checks()
	err = eachRow(rows, func(row *objectError) error { // only a rejected row gets a Message
		rejection := checks.GetObject(dir, row.Key, "")
		if !checks.pass(rejection) {
			row.Message = dfs.MessageOf(rejection)
		}
		return nil
	})
	if err := cmp.Or(err, checks.failure()); err != nil {
		return nil, err
	}
	failed := slices.DeleteFunc(rows, func(row objectError) bool { return row.Message == "" })
	if len(failed) > 0 {
		return offer{Failed: failed[:min(len(failed), pageSize)]}, nil
	}
	return d.issueDownloadToken(c, func(c *request) error { return c.sendArchive(name, dir, selected) }), nil
}

// keysOf returns the keys of a selection, with its prefixes expanded.
func (c *request) keysOf(dir string, selected selection) ([]string, error) {
	keys := slices.Clone(selected.Keys)
	for _, prefix := range selected.Prefixes {
		for o, err := range c.client.Bucket(dir).List(c.ctx, client.ListObjectsOptions{Prefix: prefix}) {
			if err != nil {
				return nil, err
			}
			if len(keys) == maxArchived {
				return nil, dfs.Errorf(dfs.TooLarge, "the selection has more than %d objects; use 'dfs get -r' or an S3 client", maxArchived)
			}
			keys = append(keys, o.Key)
		}
	}
	return keys, checkDistinct(keys)
}

// sendArchive streams the ZIP file. It lists the selection again, because all the keys would take too much memory
// in a download token.
func (c *request) sendArchive(name, dir string, selected selection) error {
	keys, err := c.keysOf(dir, selected)
	if err != nil {
		return err
	}
	archive := zip.NewWriter(c.beginAttachment(name + ".zip"))
	for _, key := range keys {
		if err := c.addToArchive(archive, c.client.Bucket(dir), key); err != nil {
			// Leave the ZIP file without its central directory, so that no tool takes it for complete.
			return objectError{key, dfs.MessageOf(err)}
		}
	}
	return archive.Close()
}

func (c *request) addToArchive(archive *zip.Writer, bucket client.Bucket, key string) error {
	if err := c.checkObjectChunkLimit(bucket, key, ""); err != nil {
		return err
	}
	file, o, err := bucket.Open(c.ctx, key, "")
	if err != nil {
		return err
	}
	if file != nil {
		defer file.Close() // only read from
	}
	return writeEntry(archive, &zip.FileHeader{Name: archivedName(key, o.Size), Modified: o.MTime}, file, o.Size)
}

// writeEntry adds a file to the archive, uncompressed. The file may be nil if its size is 0.
func writeEntry(archive *zip.Writer, header *zip.FileHeader, file *client.File, size int64) error {
	entry, err := archive.CreateHeader(header)
	if err != nil || size == 0 {
		return err
	}
	content, stop := streamFile(file, size)
	defer stop()
	_, err = io.Copy(entry, content)
	return err
}

// offerDirectory returns the link of a download of all that the viewer sees below a directory, as one ZIP file
// with the empty directories and the symbolic links. A file that cannot be read aborts the download. If some
// entries are private to other users, it returns their names instead of a link; with the parameter "partial" it
// leaves them out.
func (d *Dashboard) offerDirectory(c *request) (any, error) {
	dir, partial := c.path(), c.query.Has("partial")
	_, private, err := c.entriesBelow(dir)
	if err != nil {
		return nil, err
	}
	if len(private) > 0 && !partial {
		return map[string][]string{"private": private}, nil
	}
	return d.issueDownloadToken(c, func(c *request) error { return c.sendDirectory(dir, partial) }), nil
}

// entriesBelow lists a tree for an archive. private has the names of the entries that the viewer may not read.
func (c *request) entriesBelow(dir string) (entries []entry, private []string, _ error) {
	var names []string // as they will be in the archive
	for e, err := range c.client.Walk(c.ctx, dir, client.WalkOptions{GrantedOnly: true}) {
		if err != nil {
			return nil, nil, err
		}
		if len(entries)+len(private) == maxArchived {
			return nil, nil, dfs.Errorf(dfs.TooLarge, "%s has more than %d files and directories; use 'dfs download -r'", dir, maxArchived)
		}
		if e.Closed {
			private = append(private, e.Name)
			continue
		}
		row := entryOf(e)
		entries = append(entries, row)
		names = append(names, path.Join(path.Base(dir), row.Name))
	}
	return entries, private, checkDistinct(names)
}

// sendDirectory streams the ZIP file of offerDirectory. Like sendArchive, it lists the entries again.
func (c *request) sendDirectory(dir string, partial bool) error {
	entries, private, err := c.entriesBelow(dir)
	if err != nil {
		return err
	}
	if len(private) > 0 && !partial {
		return objectError{private[0], "it has become private"}
	}
	top := path.Base(path.Join("/", dir)) // the name of the archive, and of its top directory
	if top == "/" {
		top = "files"
	}
	archive := zip.NewWriter(c.beginAttachment(top + ".zip"))
	for _, e := range entries {
		if err := c.archiveEntry(archive, path.Join(dir, e.Name), top+"/"+e.Name, e); err != nil {
			return objectError{e.Name, dfs.MessageOf(err)}
		}
	}
	return archive.Close()
}

// archiveEntry adds e, whose path in the cluster is source, to the archive under name.
func (c *request) archiveEntry(archive *zip.Writer, source, name string, e entry) error {
	header := &zip.FileHeader{Name: archivedName(name, e.Size), Modified: e.MTime}
	switch e.Type {
	case client.TypeDirectory:
		header.Name += "/"
		return writeEntry(archive, header, nil, 0)
	case client.TypeSymlink:
		header.SetMode(fs.ModeSymlink | 0o777)
		link, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		_, err = io.WriteString(link, e.Target)
		return err
	}
	if _, err := c.statWithinChunkLimit(source); err != nil {
		return err
	}
	file, err := c.client.OpenWith(c.ctx, source, client.OpenOptions{})
	if err != nil {
		return err
	}
	defer file.Close() // only read from
	return writeEntry(archive, header, file, file.Size())
}

// unsafeInName matches what some system takes for a separator or a drive, and control characters.
var unsafeInName = regexp.MustCompile(`^[^/]:|[\\\p{Cc}]`)

// archivedName returns the name of a key in a ZIP file. It percent-encodes whatever could unpack outside the
// target directory on any system, and keeps the slashes: "../a//b" becomes "%2E%2E/a/%2F/b". An empty last segment
// stays empty only if size is 0, which marks an empty folder.
func archivedName(key string, size int64) string {
	names := strings.Split(unsafeInName.ReplaceAllStringFunc(key, url.QueryEscape), "/")
	for i, name := range names {
		marksFolder := i == len(names)-1 && size <= 0
		if name == "." || name == ".." {
			names[i] = strings.Repeat("%2E", len(name))
		} else if name == "" && !marksFolder {
			names[i] = "%2F"
		}
	}
	return strings.Join(names, "/")
}

// checkDistinct refuses two keys that archivedName makes alike, since one would unpack over or through the other.
func checkDistinct(keys []string) error {
	byName := make(map[string]string)
	for _, key := range keys {
		name := archivedName(key, 1) // any size but 0: as for a file with content
		if other, taken := byName[name]; taken && other != key {
			return dfs.Errorf(dfs.Conflict, "%q and %q would have the same name in a ZIP file; rename one of them", other, key)
		}
		byName[name] = key
	}
	return nil
}
