// Package piece is what is read of one chunk: which blocks are asked for, and how the answer of a
// DataNode is verified against the checksum in the namespace. It sends nothing itself.
//
// Start reading at Piece.
package piece
