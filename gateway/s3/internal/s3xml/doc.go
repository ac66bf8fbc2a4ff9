// Package s3xml reads and writes S3's XML documents, within bounds. It knows neither the request
// nor the cluster.
package s3xml
