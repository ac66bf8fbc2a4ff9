// Package download gives the bytes of one version of a file, in order and verified, from
// whichever replicas are good.
//
// Start reading at version.go (what a file consisted of when it was opened), stream.go (its
// pieces, fetched ahead), parts.go (short pieces that share a buffer or a request) and fetch.go (one
// piece). extents.go has holes, and bytes that compaction has moved. layout.go keeps the known windows
// of a file that changes. cursor.go reads ahead of a reader, output.go writes a stream out, report.go
// tells DataNodes of replicas that look bad, and cache.go, hedge.go and direct.go make reads faster.
// noncurrent.go lets a download go on after its object was replaced in a versioned bucket.
//
// A piece (byterange.Range) is a range of one chunk, or of a hole. An extent says which bytes of an edited file lie
// in which chunk. A window is a range of a file whose extents the NameNode has described.
package download
