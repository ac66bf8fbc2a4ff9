// Command versitygw runs the integration suite of versitygw against $AWS_ENDPOINT_URL, and prints
// PASS or FAIL for each case. It leaves out the groups for what DFS-Go does not offer.
package main

import (
	"context"
	"os"
	"sync"

	suite "github.com/versity/versitygw/tests/integration"
)

func main() {
	config := suite.NewS3Conf(
		suite.WithEndpoint(os.Getenv("AWS_ENDPOINT_URL")), suite.WithRegion("us-east-1"), suite.WithVersioningEnabled(),
		suite.WithAccess(os.Getenv("AWS_ACCESS_KEY_ID")), suite.WithSecret(os.Getenv("AWS_SECRET_ACCESS_KEY")))
	state := suite.NewTestState(context.Background(), config, false)
	// These mostly sleep until a retention ends, so they run beside the others.
	var sleepers sync.WaitGroup
	for _, group := range []func(*suite.TestState){
		suite.TestVersioning, suite.TestPutObjectLockConfiguration, suite.TestGetObjectLockConfiguration,
		suite.TestPutObjectRetention, suite.TestGetObjectRetention, suite.TestPutObjectLegalHold, suite.TestGetObjectLegalHold,
	} {
		sleepers.Go(func() { group(state) })
	}
	for _, group := range []func(*suite.TestState){
		suite.TestAuthentication, suite.TestPresignedAuthentication, suite.TestRouter, suite.TestServer,
		suite.TestCreateBucket, suite.TestHeadBucket, suite.TestListBuckets, suite.TestDeleteBucket, suite.TestGetBucketLocation,
		suite.TestPutBucketTagging, suite.TestGetBucketTagging, suite.TestDeleteBucketTagging,
		suite.TestPutBucketCors, suite.TestGetBucketCors, suite.TestDeleteBucketCors, suite.TestPreflightOPTIONSEndpoint, suite.TestCORSMiddleware,
		suite.TestPutObject, suite.TestPostObject, suite.TestHeadObject, suite.TestGetObjectAttributes, suite.TestGetObject, suite.TestCopyObject,
		suite.TestListObjects, suite.TestListObjectsV2, suite.TestListObjectVersions_VD, suite.TestDeleteObject, suite.TestDeleteObjects,
		suite.TestPutObjectTagging, suite.TestGetObjectTagging, suite.TestDeleteObjectTagging,
		suite.TestCreateMultipartUpload, suite.TestUploadPart, suite.TestUploadPartCopy, suite.TestListParts, suite.TestListMultipartUploads,
		suite.TestAbortMultipartUpload, suite.TestCompleteMultipartUpload,
		suite.TestUnsignedStreaminPayloadTrailer, suite.TestSignedStreaminPayload, suite.TestSignedStreaminPayloadTrailer,
		suite.TestNoAclMode, suite.TestNotImplementedActions,
		suite.TestGetBucketPolicy, suite.TestDeleteBucketPolicy,
	} {
		group(state)
	}
	sleepers.Wait()
	state.Wait() // runs the cases that need the gateway to themselves
}
