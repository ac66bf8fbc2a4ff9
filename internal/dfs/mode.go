package dfs

import (
	"io/fs"
	"strconv"
)

// ModeBits are the twelve bits of an fs.FileMode that AttrMode stores.
const ModeBits = fs.ModePerm | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky

// specialModes are the bits that fs.FileMode has in other positions than chmod(2).
var specialModes = [...]struct {
	mode  fs.FileMode
	octal uint64
}{{fs.ModeSetuid, 0o4000}, {fs.ModeSetgid, 0o2000}, {fs.ModeSticky, 0o1000}}

// UnixMode returns the ModeBits as chmod(2) takes them.
func UnixMode(mode fs.FileMode) uint32 {
	octal := uint64(mode.Perm())
	for _, special := range specialModes {
		if mode&special.mode != 0 {
			octal |= special.octal
		}
	}
	return uint32(octal)
}

// FormatMode writes the value of AttrMode.
func FormatMode(mode fs.FileMode) string { return strconv.FormatUint(uint64(UnixMode(mode)), 8) }

// Mode returns the ModeBits that AttrMode stores, and whether it is set.
func (a Attributes) Mode() (fs.FileMode, bool) {
	text, ok := a.Get(AttrMode)
	if !ok {
		return 0, false
	}
	return ParseMode(text), true
}

// ParseMode reads a valid value of AttrMode.
func ParseMode(text string) fs.FileMode {
	octal, _ := strconv.ParseUint(text, 8, 12) // validated by checkAttribute
	mode := fs.FileMode(octal).Perm()
	for _, special := range specialModes {
		if octal&special.octal != 0 {
			mode |= special.mode
		}
	}
	return mode
}
