package archive

// MakeCoders makes the shared zstd coders now instead of at their first use. They contain channels,
// so a test in virtual time must make them outside its bubble.
func MakeCoders() {
	encoder().EncodeAll([]byte{0}, nil)
	documentDecoder()
	blobDecoder()
}
