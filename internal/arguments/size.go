package arguments

import (
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Size is a flag that takes a size, for both flag packages.
type Size int64

// Set is ParseSize.
func (f *Size) Set(text string) error {
	n, err := dfs.ParseSize(text)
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

// Bandwidth is a flag in bytes per second. As in rsync and rclone, a bare number is KiB.
type Bandwidth int64

// Set is ParseSize, and forgives "/s".
func (b *Bandwidth) Set(text string) error {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/s")
	if text != "" && strings.Trim(text, "0123456789.") == "" {
		text += "KiB"
	}
	n, err := dfs.ParseSize(text)
	*b = Bandwidth(n)
	return err
}

func (b *Bandwidth) String() string { return strconv.FormatInt(int64(*b)>>10, 10) }

// Type names the kind of value in the help.
func (b *Bandwidth) Type() string { return "rate" }
