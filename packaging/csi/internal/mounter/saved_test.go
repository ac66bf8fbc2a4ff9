//go:build linux

package mounter

import (
	"errors"
	"os"
	"testing"
)

func TestSavedWritesOutlastTheirVolume(t *testing.T) {
	state := t.TempDir()
	spool := state + "/volume/" + spoolDir
	err := errors.Join(os.MkdirAll(spool, 0o700), os.WriteFile(spool+"/dfs-saved-db-1", nil, 0o600), os.WriteFile(spool+"/dfs-session-1", nil, 0o600))
	if err = errors.Join(err, removeVolumeDir(state+"/volume")); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(state); err != nil || len(left) != 1 || left[0].Name() != "dfs-saved-db-1" {
		t.Errorf("%v is left: %v", left, err)
	}
}
