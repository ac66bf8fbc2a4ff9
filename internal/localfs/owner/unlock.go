package owner

import (
	"os"
	"syscall"
)

// Unlock releases the flock(2) on a file.
//
// Closing is not enough. A child process has a copy of every descriptor between its fork and
// its exec, and the lock lasts until the last copy is closed.
func Unlock(f *os.File) {
	// This fails only if the file is closed or cannot have locks. Either way it has none.
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
}

// UnlockAndClose calls Unlock, and closes the file.
func UnlockAndClose(f *os.File) error {
	Unlock(f)
	return f.Close()
}
