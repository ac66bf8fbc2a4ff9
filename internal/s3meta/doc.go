// Package s3meta defines how S3's metadata is stored in the attributes of files and directories:
// attribute names, user metadata, tags, checksums, part sizes, bucket names, and the CORS and
// lifecycle rules of a bucket. The gateway, the importer, the dashboard and webhooks all use it.
//
// These are stored formats (docs/dev/disk-formats.md). Any client can set any attribute, so every
// decoder treats a malformed value as absent.
package s3meta
