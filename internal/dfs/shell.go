package dfs

import "strings"

// ShellQuote makes one word for a shell of any text, for commands that an operator may paste.
func ShellQuote(text string) string {
	if text != "" && strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789-_./:,") == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
