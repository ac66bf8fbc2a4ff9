// Package site connects package offsite to a cluster. A Runner (runner.go) makes restore points, "points" for
// short, from snapshots of the cluster. A Destination (destination.go) restores a point into the cluster, and
// repairs lost chunks from the archive (mend.go). Package offsite explains runs and archives.
//
// Terms of a restore:
//
//   - An entry is an archive.Entry: a file, a link, a directory or a noncurrent version in a point.
//   - An implicit directory exists only for the S3 keys in it.
//   - The anchor of an entry is the nearest directory above it that is known to exist. Those in between are implicit.
//   - An alias is an S3 object that is stored under another name than its key. Entry.Key is then not nil.
//   - The floor is the redundancy that is already set at the destination, which a restore does not lower.
//   - A stage is a directory in a versioned bucket, where a file is written before it becomes a version.
//   - A donor is a file that is already restored, and whose chunks another file shares.
//   - A partial file has the temporary name offsite.Partial until it is complete.
//   - A restore is limited if it brings only files, without keys, bucket settings and versions. Destination.limited
//     then says why.
//   - offsite.Keep, ForGood and ToTrash say what a write does with a file in its place: fail, replace it, or move it
//     to the trash.
package site
