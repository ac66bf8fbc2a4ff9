package subcommand

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// StandardInput returns f, the standard input of the process, or a reader that fails if the process was started
// with standard input closed. Go's runtime then opens the null device in its place, so that no other file gets
// descriptor 0. The runtime opens it for reading and writing, which tells it from a shell's read-only </dev/null.
func StandardInput(f *os.File) io.Reader {
	var info, null unix.Stat_t
	if unix.Fstat(int(f.Fd()), &info) != nil || unix.Stat(os.DevNull, &null) != nil {
		return closedInput{}
	}
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err != nil {
		return closedInput{}
	}
	isNullDevice := info.Mode == null.Mode && info.Rdev == null.Rdev
	if isNullDevice && flags&unix.O_ACCMODE == unix.O_RDWR {
		return closedInput{}
	}
	return f
}

// closedInput stands for a closed standard input. Every Read fails.
type closedInput struct{}

func (closedInput) Read([]byte) (int, error) {
	return 0, dfs.Errorf(dfs.Invalid, "standard input is closed; to store an empty file, name %s", os.DevNull)
}

// output wraps the standard output of a run. It records the first failed write, so that the run fails even if the
// code that printed has ignored the error.
type output struct {
	w   io.Writer
	err error
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.w.Write(p)
	if err == nil {
		return n, nil
	}
	err = outputError(err)
	if o.err == nil {
		o.err = err
	}
	return n, err
}

// result returns the error that a run ends with, given err, the error of its subcommand. The error of a failed write
// replaces err if err leaves nothing to print, being nil or printed already.
func (o *output) result(err error) error {
	if o.err != nil && (err == nil || errors.Is(err, ErrReported)) {
		return o.err
	}
	return err
}

// CloseOutput closes f, the standard output, and returns the exit code of the process. If code is 0 but closing
// fails, it prints the error and returns 1: some file systems report a full disk only on close.
func CloseOutput(f *os.File, stderr io.Writer, code int) int {
	if err := f.Close(); err != nil && code == exitDone {
		fmt.Fprintf(stderr, "%s: %s\n", filepath.Base(os.Args[0]), outputError(err))
		return exitFailed
	}
	return code
}

func outputError(err error) error {
	return &dfs.Error{Code: dfs.Internal, Message: "standard output cannot be written: " + display.SystemReason(err), Cause: err}
}

// IsTerminal tells whether w is a terminal. It also takes the null device for one, which
// does no harm.
func IsTerminal(w io.Writer) bool {
	if printed, ok := w.(*output); ok {
		w = printed.w
	}
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// MakeOutputPrivate sets mode 0600 if standard output goes to a regular file. Call it before printing a secret.
func (r *Run) MakeOutputPrivate() error {
	file, ok := r.Stdout.(*output).w.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err == nil && info.Mode().IsRegular() {
		err = file.Chmod(0o600)
	}
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "others could read the file that standard output goes to: %s", display.SystemReason(err))
	}
	return nil
}

// Attach connects a child process to the unwrapped streams of this run, so that it sees a terminal where there is
// one.
func (r *Run) Attach(child *exec.Cmd) {
	child.Stdout, child.Stderr = r.Stdout.(*output).w, r.Stderr
	if _, closed := r.Stdin.(closedInput); !closed {
		child.Stdin = r.Stdin
	}
}
