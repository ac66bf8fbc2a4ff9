// Package bucket keeps backups in an S3 bucket. Endpoint, region and credentials come from
// where the tools of AWS look for them, and never from an argument. The instance metadata
// service is asked only with Options.AllowLinkLocal.
//
// Where to start: Open, and backup.Shelf, which a Bucket is.
package bucket
