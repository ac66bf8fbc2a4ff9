package client

import (
	"errors"
	"io/fs"
	"testing"
)

func TestLentStreamIsNotClosedDuringAWrite(t *testing.T) {
	closes := 0
	s := &lentStream{close: func() error { closes++; return nil }}
	s.move = func([]byte) (int, error) {
		err := s.Close()
		return closes, err
	}
	if during, err := s.Write(nil); during != 0 || closes != 1 || err != nil {
		t.Errorf("closed %d times during the Write and %d in all: %v", during, closes, err)
	}
	if _, err := s.Write(nil); !errors.Is(err, fs.ErrClosed) {
		t.Errorf("a Write after Close: %v", err)
	}
}
