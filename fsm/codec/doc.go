// Package codec writes and reads the fields of log commands.
//
// Deprecated: It remains for programs written against 0.2.0. Use fsm.Encode.
package codec

import "github.com/dfs-go/dfs-go/internal/codec"

// Coder writes or reads fields.
type Coder = codec.Coder

// Reader returns a Coder that reads data.
func Reader(data []byte) *Coder { return codec.Reader(data) }

// Writer returns a Coder that appends to buf.
func Writer(buf []byte) *Coder { return codec.Writer(buf) }

// List codes a length, and then each element.
func List[T any](x *Coder, v *[]T, element func(*T, *Coder)) { codec.List(x, v, element) }

// Text codes a string of at most limit bytes.
func Text[T ~string](x *Coder, v *T, limit int) { codec.Text(x, v, limit) }

// UpTo codes a number from 0 to limit.
func UpTo[T ~int | ~uint8 | ~uint32](x *Coder, v *T, limit uint64) { codec.UpTo(x, v, limit) }
