// Package keyimport reads what 'dfs admin key import' takes: access key pairs, or the archive of
// MinIO's 'mc admin cluster iam export'. It makes no requests, and no error or note holds a secret.
//
// A key is this cluster's equivalent of an IAM user. It has a policy, and any number of credentials, each of
// which is an access key ID with its secret.
//
// In MinIO's terms, an "access key" (formerly "service account") is a further credential of a user, its parent.
//
// minio_policy.go rewrites MinIO's policies so that they mean the same here. The language is Amazon's
// in both places, but MinIO reads some resources and actions in its own way, and applies a bucket
// policy only to callers without a key.
package keyimport
