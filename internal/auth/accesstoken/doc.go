// Package accesstoken makes and checks the tokens that authorize requests to DataNodes, much like the block access
// tokens of HDFS. A DataNode serves whoever a NameNode has sent to it, and knows neither users nor files.
//
// The NameNodes share a key with each DataNode. With that key they make an access token, which allows one operation,
// on one chunk, at that DataNode. An epoch is a counter in the replicated state, and a token is valid in its own
// epoch and the next; no clock decides that.
//
// The text of a token is "HEAD.SECRET". The head, "OPERATION.EPOCH.MAXSIZE", is public. The holder does not send the
// secret, but signs each request with it, so an eavesdropper can repeat that request and make no other. The DataNode
// derives the same secret from the head, and signs its response, so nobody else can say that a chunk is stored.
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
