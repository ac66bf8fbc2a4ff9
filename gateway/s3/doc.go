// Package s3 is the face that speaks Amazon's S3. The library versitygw checks signatures and
// reads and writes the XML; this package is its backend. A bucket is a directory, an object a
// file, and what S3 knows of either lies in attributes. docs/connect/s3.md has the mapping.
//
//   - server.go: from a request of net/http to the library and back
//   - shortcut.go: the plain GET, which does without the library
//   - call.go: who asks, names, errors
//   - buckets.go, lifecycle.go, list.go
//   - read.go, write.go, copy.go, multipart.go, complete.go: objects
//   - metadata.go, checksum.go: what is kept with an object
//   - chunks.go: bodies in the encoding aws-chunked
//
// Strings that come from the library lie in buffers that it uses again. None outlives its request.
package s3
