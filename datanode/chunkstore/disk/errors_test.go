package disk

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestTheAdviceFitsTheCause(t *testing.T) {
	for cause, advice := range map[syscall.Errno]string{
		syscall.EIO:    "replace its disk",
		syscall.EACCES: "give this user the right",
		syscall.EMFILE: "raise the limit",
	} {
		err := Unreadable("/disk", &fs.PathError{Op: "open", Path: "/disk/x", Err: cause})
		if !errors.Is(err, cause) || !strings.Contains(err.Error(), advice) {
			t.Errorf("%v; want %q", err, advice)
		}
	}
}
