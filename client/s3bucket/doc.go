// Package s3bucket has the bucket operations that take more than one call of the client library, or a check before
// the call. The S3 gateway, the dashboard and 'dfs bucket' share it, so that they agree.
//
//   - bucket.go: create and remove
//   - lifecycle.go, policy.go: settings
//   - presign.go: links
package s3bucket
