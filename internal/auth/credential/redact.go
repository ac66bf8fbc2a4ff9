package credential

import "regexp"

// Redact returns text without the secrets, join strings and keys in it. The daemons never
// write one down; but they repeat names and settings, and somebody may have pasted one there.
func Redact(text []byte) []byte {
	written := regexp.MustCompile(`(?i)(` + secretPrefix + `|` + joinPrefix + `|` + keyPrefix + `|` + tokenPrefix + `)[a-z2-7]+`)
	return written.ReplaceAll(text, []byte("${1}[removed]"))
}
