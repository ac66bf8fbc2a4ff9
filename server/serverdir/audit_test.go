package serverdir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestNoAuditLineStaysInAMetaDir(t *testing.T) {
	d := Inspect(t.TempDir())
	moves := map[string]string{
		"meta/audit.log":           "audit.log",
		"meta/audit.log.1":         "audit.log.1.old-1", // a downgrade has rotated it there
		"audit.log.1":              "audit.log.1",
		"meta.old-T1/audit.log":    "audit.log.old-T1",
		"meta.old-T1/audit.log.2":  "audit.log.2.old-T1",
		"meta.old-T1/own.log":      "own.log.old-T1",
		"meta/own.log":             "meta/own.log", // the NameNode goes on writing it
		"meta.old-T1/history.json": "meta.old-T1/history.json",
	}
	for name := range moves {
		if err := errors.Join(os.MkdirAll(filepath.Dir(d.File(name)), 0o700), os.WriteFile(d.File(name), []byte(name), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // as two starts do
		if err := errors.Join(d.RescueAuditLogs(d.File("meta/own.log")), d.LinkAuditLog()); err != nil {
			t.Fatal(err)
		}
	}
	for from, to := range moves {
		if content, err := os.ReadFile(d.File(to)); string(content) != from {
			t.Errorf("%s has %q, and not the lines of %s: %v", to, content, from, err)
		}
	}
	if content, err := os.ReadFile(d.File("meta/audit.log")); string(content) != "meta/audit.log" {
		t.Errorf("the released path leads to %q: %v", content, err)
	}
}
