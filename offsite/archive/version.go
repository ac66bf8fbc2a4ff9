package archive

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A noncurrent version or a delete marker is an Entry of type File. Its path is the path of its bucket, NUL, its
// key, NUL, and the bitwise complement of its serial. No file name has a NUL, so the versions of a bucket sort before
// its files, by key and the newest first. A NUL in a key is escaped, in a way that keeps the order of the keys.
var (
	keyEscaper   = strings.NewReplacer("\x00", "\x01\x01", "\x01", "\x01\x02")
	keyUnescaper = strings.NewReplacer("\x01\x01", "\x00", "\x01\x02", "\x01")
)

// VersionPath returns the Path of a noncurrent version in the directory with the Path bucket.
func VersionPath(bucket, key string, serial uint64) string {
	return fmt.Sprintf("%s\x00%s\x00%016x", bucket, keyEscaper.Replace(key), ^serial)
}

// Noncurrent tells whether the entry is a noncurrent version or a delete marker.
func (e *Entry) Noncurrent() bool { return e.Object != nil && e.Object.Since != 0 }

// BucketAndKey undoes VersionPath.
func (e *Entry) BucketAndKey() (bucket, key string) {
	bucket, rest, _ := strings.Cut(e.Path, "\x00")
	key, _, _ = strings.Cut(rest, "\x00")
	return bucket, keyUnescaper.Replace(key)
}

// Label names the entry in messages.
func (e *Entry) Label() string {
	if !e.Noncurrent() {
		return e.Path
	}
	bucket, key := e.BucketAndKey()
	return bucket + key + "?versionId=" + e.Object.ID().String()
}

// checkVersion is checkPath for a noncurrent version.
func (e *Entry) checkVersion() error {
	bucket, key := e.BucketAndKey()
	_, hasTarget := e.Attributes.Get(dfs.AttrTarget)
	plainFile := e.Type == File && !hasTarget && e.Key == nil
	if !plainFile || e.Path != VersionPath(bucket, key, e.Object.Serial) {
		return errors.New("it cannot be a noncurrent version")
	}
	bucketDir := Entry{Path: bucket, Type: Directory}
	return cmp.Or(dfs.CheckKey(key), bucketDir.checkPath())
}
