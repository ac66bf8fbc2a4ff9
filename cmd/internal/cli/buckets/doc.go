// Package buckets is 'dfs bucket'. It reads flags and files and prints; the rules are those of the
// S3 gateway and the dashboard, in client/s3bucket and internal/s3doc.
//
// Start reading at command.go.
package buckets
