package durable

import (
	"bytes"
	"errors"
	"slices"
	"syscall"
	"testing"
)

func TestSteady(t *testing.T) {
	data := bytes.Repeat([]byte("seven b"), syncEvery/2)
	for _, size := range []int{1000, syncEvery, len(data)} {
		var file bytes.Buffer
		var syncs []int
		w := Steady(&file, func() error { syncs = append(syncs, file.Len()); return nil })
		for piece := range slices.Chunk(data, size) {
			if n, err := w.Write(piece); n != len(piece) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(piece), err)
			}
		}
		if !bytes.Equal(file.Bytes(), data) || !slices.Equal(syncs, []int{syncEvery, 2 * syncEvery, 3 * syncEvery}) {
			t.Errorf("writes of %d bytes: %d bytes arrived, with syncs at %v", size, file.Len(), syncs)
		}
	}
	if n, err := Steady(new(bytes.Buffer), func() error { return syscall.EIO }).Write(data); n != syncEvery || !errors.Is(err, syscall.EIO) {
		t.Errorf("a sync that fails: %d, %v", n, err)
	}
}
