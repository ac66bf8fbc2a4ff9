// Package target has the stores of an off-site archive: a local directory, a directory in another
// cluster, and a prefix in an S3 bucket.
package target
