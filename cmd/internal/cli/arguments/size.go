package arguments

import (
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxSize leaves room to add an offset to a size.
const maxSize = 1 << 62

// ParseSize reads a number of bytes: 4194304, 512k, 1.5G, 2TiB, "4.0 MiB", 10GB. As in GNU
// coreutils, K and KiB are 1024 bytes and KB is 1000; likewise M, G, T, P and E. Case does not
// matter. A leading + means nothing here. Errors: dfs.Invalid.
func ParseSize(text string) (int64, error) {
	number, name, rest := cutQuantity(strings.TrimPrefix(strings.TrimSpace(text), "+"))
	unit := sizeUnit(strings.ToLower(name))
	if number == nil || unit == 0 || rest != "" || unit == 1 && !number.IsInt() {
		return 0, dfs.Errorf(dfs.Invalid, "%.40q is not a size: write it like 4MiB, 1.5G, 10GB or 1048576", text)
	}
	bytes := scale(number, unit)
	if !bytes.IsInt64() || bytes.Int64() > maxSize {
		return 0, dfs.Errorf(dfs.Invalid, "%.40q is too large: the largest size is 4EiB", text)
	}
	return bytes.Int64(), nil
}

// sizeUnit returns the bytes of a unit in lower case, 0 for an unknown one.
func sizeUnit(name string) int64 {
	if name == "" || name == "b" || name == "byte" || name == "bytes" {
		return 1
	}
	binary, decimal := int64(1), int64(1)
	for _, prefix := range []string{"k", "m", "g", "t", "p", "e"} {
		binary, decimal = binary*1024, decimal*1000
		switch name {
		case prefix, prefix + "i", prefix + "ib":
			return binary
		case prefix + "b":
			return decimal
		}
	}
	return 0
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

// Bandwidth is a flag in bytes per second. As in rsync and rclone, a bare number is KiB.
type Bandwidth int64

// Set is ParseSize, and forgives "/s".
func (b *Bandwidth) Set(text string) error {
	text = strings.TrimSuffix(strings.TrimSpace(text), "/s")
	if text != "" && strings.Trim(text, "0123456789.") == "" {
		text += "KiB"
	}
	n, err := ParseSize(text)
	*b = Bandwidth(n)
	return err
}

func (b *Bandwidth) String() string { return strconv.FormatInt(int64(*b)>>10, 10) }

// Type names the kind of value in the help.
func (b *Bandwidth) Type() string { return "rate" }
