// Package s3import copies the buckets of another S3 store into a cluster, and compares them.
//
// It keeps no state: what is there with the same size, ETag and time is not copied again. It
// deletes nothing, and changes nothing at the source.
//
//   - import.go: buckets, and which versions of a key are missing
//   - object.go, body.go: one version, with the attributes that the S3 gateway would give it
//   - settings.go: what belongs to a bucket
package s3import
