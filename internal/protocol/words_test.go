package protocol_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Of the words of somebody who may be anybody only so many are passed on, and none
// that play with a terminal.
func TestWordsOfOthers(t *testing.T) {
	for name, test := range map[string]struct {
		body protocol.ErrorBody
		code dfs.Code
		want string
	}{
		"plain":         {protocol.ErrorBody{Code: dfs.NotFound, Message: "there is no /häß"}, dfs.NotFound, "there is no /häß"},
		"controls":      {protocol.ErrorBody{Code: dfs.NotFound, Message: "x\x1b]0;y\x07\n\rz\u202e\u2028"}, dfs.NotFound, `x\x1b]0;y\x07\n\rz\u202e\u2028`},
		"long":          {protocol.ErrorBody{Code: dfs.NotFound, Message: strings.Repeat("y", 60_000)}, dfs.NotFound, strings.Repeat("y", 1024) + " ..."},
		"cut in a rune": {protocol.ErrorBody{Code: dfs.NotFound, Message: strings.Repeat("y", 1023) + "ßß"}, dfs.NotFound, strings.Repeat("y", 1023) + " ..."},
		"odd code":      {protocol.ErrorBody{Code: "a\x1bb", Message: "x"}, dfs.Internal, "x"},
		"long code":     {protocol.ErrorBody{Code: dfs.Code(strings.Repeat("c", 65)), Message: "x"}, dfs.Internal, "x"},
		"new code":      {protocol.ErrorBody{Code: "of_a_later_version", Message: "x"}, "of_a_later_version", "x"},
	} {
		if err := test.body.Err(); err.Error() != test.want || dfs.CodeOf(err) != test.code {
			t.Errorf("%s: got %q (%s)", name, err, dfs.CodeOf(err))
		}
	}
}
