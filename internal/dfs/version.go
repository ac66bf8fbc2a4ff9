package dfs

// Version is that of this release, as daemons tell each other. The first
// release did not say.
const Version = "0.12.0"

const maxVersionLength = 32 // bytes

// SaidVersion returns the version that somebody says to be of, "" when that is
// not how versions are written.
func SaidVersion(text string) string {
	for i := range len(text) {
		if c := text[i]; !isAlphanumeric(c) && c != '.' && c != '-' && c != '+' {
			return ""
		}
	}
	if len(text) > maxVersionLength {
		return ""
	}
	return text
}
