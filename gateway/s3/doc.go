// Package s3 is the gateway that speaks Amazon's S3. A bucket is a directory, an object a file, and
// what S3 knows of either lies in attributes. It translates; the NameNodes decide.
// docs/connect/s3.md has the mapping.
//
// "Key" has two meanings: in S3 it is the name of an object, and in the cluster it is a user's credential, which an
// access key ID names. Facts are the properties of a request that conditions of policies may test. A method tellX
// sets the response headers about X. A method explainX translates an error into the one that S3 clients expect.
// Account.Take charges memory to the request, and fails when the gateway has too little.
//
// A request goes through these files in order:
//
//   - server.go, request.go: the request and its bounds
//   - minio.go, listen.go: what clients of MinIO expect beyond S3
//   - sts.go, internal/sts: requests for temporary credentials, which share the port
//   - operations.go, features.go: which operation it is, and whether it can do all that is asked
//   - internal/signature: who has signed it
//   - identity.go: from an access key to the key on whose behalf the calls are made
//   - access.go, acl.go: policies, ownership, ACLs and notifications, which the NameNodes enforce
//   - content.go, checksum.go, internal/s3xml: its body, which is verified before anything is stored
//   - the handlers; those of objects are in read.go, write.go, delete.go, copy.go, multipart.go and complete.go
//   - response.go, internal/s3err: the response
package s3
