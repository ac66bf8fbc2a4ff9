package s3

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// isMarker tells whether a key stands for a directory.
func isMarker(key string) bool { return strings.HasSuffix(key, "/") }

// checkKey refuses a key that cannot be a path.
func checkKey(key string) error {
	if err := checkKeyText(key); err != nil {
		return err
	}
	if strings.HasPrefix(key+"/", dfs.MultipartDir+"/") {
		return invalidArgument("The directory "+dfs.MultipartDir+" of a bucket holds multipart uploads; choose another key.", "key", key)
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(key, "/"), "/") {
		if err := dfs.CheckName(name); err != nil {
			return invalidArgument("A key is a path here, and this one cannot be: "+err.Error()+".", "key", key)
		}
	}
	return nil
}

// pathOf returns where an object lies. Each has one version, which S3 calls null.
func (c *call) pathOf(key, version string) (string, error) {
	if version != "" && version != "null" {
		return "", invalidArgument("Invalid version id specified", "versionId", version)
	}
	return c.dir + "/" + key, checkKey(key)
}

// anchor says that the bucket must exist. A key that is too deep for it is too deep for a path.
func anchor(key string) uint8 { return uint8(1 + strings.Count(strings.TrimSuffix(key, "/"), "/")) }
