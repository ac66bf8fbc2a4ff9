//go:build !linux

package offsite

import (
	"errors"
	"os"
)

func flushFileSystem(*os.File) error { return errors.ErrUnsupported }

func sharesFlushWith(*os.File) func(*os.File) bool { return func(*os.File) bool { return false } }

func writeError(*os.File) error { return errors.ErrUnsupported }
