package dfs

import (
	"encoding/json"
	"errors"
	"strings"
)

// CheckJSON returns an error that names the line and the cause if text is not valid JSON. The state machine must not
// call it, because the decoder's wording may change with Go's version. Errors: Invalid.
func CheckJSON(text string) error {
	var syntax *json.SyntaxError
	if !errors.As(json.Unmarshal([]byte(text), new(json.RawMessage)), &syntax) {
		return nil
	}
	read := text[:min(int(syntax.Offset), len(text))] // ends with the offending byte
	// A common mistake gets its own message: a comma that is followed by a closing bracket or by another comma.
	before := strings.TrimRight(read[:max(0, len(read)-1)], " \t\r\n") // without that byte and the space before it
	if strings.HasSuffix(before, ",") && strings.ContainsAny(read[len(before):], "]},") {
		return Errorf(Invalid, "line %d has a comma too many", 1+strings.Count(before, "\n"))
	}
	line := 1 + strings.Count(strings.TrimRight(read, "\n"), "\n")
	return Errorf(Invalid, "in line %d, %v", line, syntax)
}
