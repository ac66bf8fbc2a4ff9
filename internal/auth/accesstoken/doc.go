// Package accesstoken makes and checks the proofs with which DataNodes are called. A DataNode
// serves whoever a NameNode has sent to it, and knows neither users nor files.
//
// The NameNodes share a key with each DataNode. With it they make an access token: one operation,
// on one chunk, at that DataNode, in one epoch. The holder signs each request with the
// access token, so a listener can repeat that request and make no other. The DataNode signs its
// response, so nobody else can say that a chunk is stored. No clock decides what is valid.
//
//   - token.go: what an access token is
//   - mint.go: NameNodes make access tokens
//   - sign.go: callers sign requests and check responses
//   - ring.go: DataNodes check requests and sign responses
//   - trailer.go: the signed checksum that follows a streamed chunk
//   - voucher.go: the proof that lets a DataNode reconstruct a chunk for a reader
//
// All of it is HMAC-SHA256, cut to 128 bits where it is sent. Of a chunk only the length
// and the CRC-32C are signed. docs/security.md says what follows from that.
package accesstoken
