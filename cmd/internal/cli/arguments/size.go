package arguments

import (
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ParseSize reads 4194304, 4096k, 4m, 4MiB. Units are powers of 1024.
func ParseSize(text string) (int64, error) {
	digits := strings.TrimRight(text, "kKmMgGiIbB")
	shift, known := map[string]uint{
		"": 0, "b": 0, "k": 10, "kib": 10, "m": 20, "mib": 20, "g": 30, "gib": 30,
	}[strings.ToLower(text[len(digits):])]
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || !known || n < 0 || n > (1<<62)>>shift {
		return 0, dfs.Errorf(dfs.Invalid, "%.40q is not a size: write it like 4MiB, 512k or 1048576", text)
	}
	return n << shift, nil
}

// Size is a flag that takes a size, for both flag packages.
type Size int64

// Set is ParseSize.
func (f *Size) Set(text string) error {
	n, err := ParseSize(text)
	*f = Size(n)
	return err
}

// String returns the number of bytes, "" for zero.
func (f *Size) String() string {
	if *f == 0 {
		return ""
	}
	return strconv.FormatInt(int64(*f), 10)
}

// Get is part of flag.Getter.
func (f *Size) Get() any { return *f }

// Type names the kind of value in the help.
func (f *Size) Type() string { return "size" }
