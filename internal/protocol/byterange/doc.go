// Package byterange describes a read of a part of one chunk: which bytes are requested, and how the response of a
// DataNode is verified against the checksum in the namespace. It sends nothing itself.
//
// CRCs combine. So a reader who has some bytes of a chunk, the CRC of all bytes before them and the
// CRC of all after them can compute the chunk's CRC, and need not trust the DataNode for any of the three.
//
// Start reading at Range. outer.go is the DataNode's side, and span.go lets ranges share a request.
package byterange
