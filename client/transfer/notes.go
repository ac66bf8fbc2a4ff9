package transfer

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// noteLife is how long a note is kept that nobody comes back for.
const noteLife = 7 * 24 * time.Hour

// NotePath returns the name of a file in the user's cache directory, in which a transfer can leave a note for its next
// try. The same words, in the same working directory, give the same name. Without a cache directory the name is "", and
// nothing is remembered. NotePath also deletes the notes that are older than a week.
func NotePath(words ...string) string {
	cache, errCache := os.UserCacheDir()
	here, errHere := os.Getwd()
	dir := filepath.Join(cache, "dfs", "transfers")
	if cmp.Or(errCache, errHere) != nil || os.MkdirAll(dir, 0o700) != nil {
		return ""
	}
	notes, _ := os.ReadDir(dir) // old notes do no harm, so failures here do not count
	for _, note := range notes {
		if info, err := note.Info(); err == nil && time.Since(info.ModTime()) > noteLife {
			_ = os.Remove(filepath.Join(dir, note.Name()))
		}
	}
	return filepath.Join(dir, fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%q %q", here, words))))
}

// Journal returns a name for UploadOptions.Journal, or "" for a file that is too small to resume.
// The name depends on the file's modification time, so the upload of a changed file is not resumed.
func Journal(local, remote string, options client.UploadOptions) string {
	if options.Size <= cmp.Or(options.ChunkSize, dfs.DefaultChunkSize) {
		return ""
	}
	info, err := os.Stat(local)
	if err != nil {
		return "" // the upload will say what is wrong
	}
	return NotePath(local, remote, dfs.FormatTime(info.ModTime()))
}
