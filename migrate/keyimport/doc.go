// Package keyimport reads what 'dfs admin key import' takes: access key pairs, or the archive of
// MinIO's 'mc admin cluster iam export'. It calls nobody, and no error or note holds a secret.
package keyimport
