package dfs

import (
	"encoding/json"
	"errors"
	"strings"
)

// CheckJSON names the line and the cause if a text is no JSON. The decoder's words may change with Go's
// version, so the state machine must not use it. Errors: Invalid.
func CheckJSON(text string) error {
	var syntax *json.SyntaxError
	if !errors.As(json.Unmarshal([]byte(text), new(json.RawMessage)), &syntax) {
		return nil
	}
	read := text[:min(int(syntax.Offset), len(text))] // it ends with the byte that is wrong
	before := strings.TrimRight(read[:max(0, len(read)-1)], " \t\r\n")
	if strings.HasSuffix(before, ",") && strings.ContainsAny(read[len(before):], "]},") {
		return Errorf(Invalid, "line %d has a comma too many", 1+strings.Count(before, "\n"))
	}
	return Errorf(Invalid, "in line %d, %v", 1+strings.Count(strings.TrimRight(read, "\n"), "\n"), syntax)
}
