package dfs

import "strings"

// ShellQuote quotes text as one shell word, for commands that an operator may paste.
func ShellQuote(text string) string {
	allSafe := strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789-_./:,") == ""
	if text != "" && allSafe {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
