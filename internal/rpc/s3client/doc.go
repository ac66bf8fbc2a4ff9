// Package s3client makes the client for another site's S3 store, from the usual settings of AWS.
// Namespace backups, off-site copies and imports share it.
package s3client
