// Package s3import copies the buckets of another S3 store into a cluster, and compares them.
//
// In comments, "the source" is the other store, and "here" is the cluster. In messages, "the key may not" refers to
// the access key for the source. The import keeps no list of objects: an object that is here with the same size, ETag
// and time is not copied again. It deletes nothing, replaces nothing that was written here unless it is told to, and
// changes nothing at the source.
//
//   - import.go: the buckets, and which failures stop a run
//   - keys.go: which versions of a key are missing, and whether they may be written
//   - object.go, body.go, parts.go, integrity.go: one version, its attributes, and the check of its bytes
//   - locks.go: retention and legal holds
//   - settings.go, merge.go: a bucket's settings at the source, and here
//   - leftbehind.go: settings that are reported but not imported, and the rejection of encrypted objects
//   - verify.go: the comparison
package s3import
