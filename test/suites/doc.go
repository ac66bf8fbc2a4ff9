// Package suites pins the versions of other projects' test suites for S3. The functional tests of
// minio-go are a program that lies in its module, so this file imports what that program needs.
package suites

import (
	_ "github.com/minio/minio-go/v7"
	_ "github.com/minio/minio-go/v7/pkg/cors"
)
