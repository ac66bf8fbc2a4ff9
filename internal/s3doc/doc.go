// Package s3doc checks the S3 documents that arrive both as XML at the gateway and as JSON on the command line:
// lifecycle rules, CORS rules, and tags. It knows neither the request nor the cluster.
//
// Start reading at lifecycle.go.
package s3doc
