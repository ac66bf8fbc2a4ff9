// Package frame is the wire format of batches. A batch is up to 64 requests of one kind
// in one HTTP request, and its response has a result for each, in the same order. Every
// request can also be sent alone, as a plain HTTP request that means the same.
//
//   - frame.go: the frame around the items, and what a result is
//   - kinds.go: the kinds of batches, and the fields of their items
//   - objects.go: the same for the kinds that name files by bucket and key
//
// A function whose name begins with "code" both encodes and decodes a value, depending on the direction of its
// codec.Coder.
//
// docs/dev/internal-api.md describes the frame, and decision 0029 gives the reasons.
package frame
