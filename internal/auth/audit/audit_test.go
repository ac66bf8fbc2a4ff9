package audit

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestRotationAndDroppedLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	l, err := Open(path, 1, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	over, end := context.WithCancel(t.Context())
	end()
	write := func(index uint64) {
		l.Add(Record{Index: index})
		l.Run(over)
	}
	read := func(suffix string) (r Record) {
		text, err := os.ReadFile(path + suffix)
		if err := errors.Join(err, json.Unmarshal(text, &r)); err != nil {
			t.Fatal(err)
		}
		return r
	}
	for index := range uint64(20) {
		write(index)
	}
	if files, _ := filepath.Glob(path + "*"); len(files) != 1+keptFiles || read("").Index != 19 || read(".8").Index != 11 {
		t.Errorf("%v", files)
	}
	if err := errors.Join(os.Remove(path), os.Mkdir(path, 0o700)); err != nil {
		t.Fatal(err)
	}
	for range queueLength + 5 { // nobody waits, though nothing is written
		l.Add(Record{})
	}
	l.Run(over)
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if write(20); read("").Dropped != queueLength+5 {
		t.Errorf("%+v does not tell of the gap", read(""))
	}
}
