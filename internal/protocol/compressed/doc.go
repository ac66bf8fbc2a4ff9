// Package compressed is the format of a compressed chunk:
//
//	frames   one for each dfs.BlockSize bytes of content: zstd, or the bytes themselves
//	table    for each frame its length, and the CRC-32C of its content; 4 bytes each
//	trailer  the length of the content, 4 bytes; "DFZ1"
//
// Numbers are little-endian. A frame as long as its content is not compressed. Frames are
// independent, so a range costs only the frames that it touches.
package compressed
