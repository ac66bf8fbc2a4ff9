// Package keyimport reads what 'dfs admin key import' takes: access key pairs, or the archive of
// MinIO's 'mc admin cluster iam export'. It calls nobody, and no error or note holds a secret.
//
// minio_policy.go rewrites MinIO's policies so that they mean the same here. The language is Amazon's
// in both places, but MinIO reads some resources and actions in its own way, and applies a bucket
// policy only to callers without a key.
package keyimport
