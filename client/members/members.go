package members

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

const (
	maxFile = 16 << 10 // bytes
	maxURLs = 15
)

// Read returns the URLs in a file. They are only hints, so what cannot be read is left out.
func Read(file string) (urls []string) {
	content, _ := owner.ReadFile(file, maxFile)
	for line := range strings.FieldsSeq(string(content)) {
		if url, err := dfs.ParseBaseURL(line); err == nil && len(urls) < maxURLs {
			urls = append(urls, url)
		}
	}
	return urls
}

// Update returns the URLs to remember: those of the members of a Raft group. A leader that is still replaying its log
// after a restart lists the other members without their URLs. In that case Update also keeps the URLs in known, which
// may be the only way back to the cluster if that leader fails next.
func Update(known []string, group admin.Group) (urls []string) {
	for _, m := range group.Members {
		if m.URL != "" {
			urls = append(urls, m.URL)
		}
	}
	if len(urls) == len(group.Members) {
		return urls
	}
	for _, url := range known {
		if !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return urls
}

// Format returns the content of a file.
func Format(urls []string) []byte { return []byte(strings.Join(urls, "\n") + "\n") }

// CacheFile returns the path at which this user's list for a cluster is cached. The cluster is identified by its CA and
// by the addresses that the user gave. The path is "" if the user has no cache directory.
func CacheFile(ca dfs.Fingerprint, given []string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	name := sha256.Sum256(append([]byte(ca), Format(given)...))
	return filepath.Join(dir, "dfs", "members", fmt.Sprintf("%x", name[:12]))
}

// Cache atomically replaces the content of a CacheFile with urls. Several processes may do that at once.
func Cache(file string, urls []string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(file), "new-")
	if err != nil {
		return err
	}
	_, err = temp.Write(Format(urls))
	err = errors.Join(err, temp.Close())
	if err == nil {
		err = os.Rename(temp.Name(), file)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}
