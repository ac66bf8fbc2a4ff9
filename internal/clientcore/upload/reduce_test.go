package upload

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"
)

func TestContentCutterKeepsWhatComesBeyondTheAnnouncedSize(t *testing.T) {
	const announced = 1000
	data := make([]byte, 4<<20)
	if _, err := rand.NewChaCha8([32]byte{}).Read(data); err != nil {
		t.Fatal(err)
	}
	c := &contentCutter{source: bytes.NewReader(data), limit: 1 << 20, cutSize: 1 << 20, left: announced}
	var got []byte
	for err := error(nil); err != io.EOF; {
		buffer, n := make([]byte, announced+1), 0
		if n, err = c.read(t.Context(), &buffer); err != nil && err != io.EOF {
			t.Fatal(err)
		}
		got = append(got, buffer[:n]...)
	}
	if !bytes.Equal(got, data) {
		t.Errorf("the chunks have %d bytes and differ from the %d of the source", len(got), len(data))
	}
}
