package cli

import (
	"os"
	"strings"
	"unsafe"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

// hideSecretArguments takes tokens and keys out of the command line that ps shows to all users. The
// kernel reads that from the memory to which the strings of os.Args point, so os.Args gets copies.
func hideSecretArguments() {
	for i, argument := range os.Args {
		if !strings.Contains(strings.ToLower(argument), "dfs-") { // a cheap test: every token and key has this prefix
			continue
		}
		redacted := credential.Redact([]byte(argument))
		if string(redacted) == argument {
			continue
		}
		os.Args[i] = strings.Clone(argument)
		shown := unsafe.Slice(unsafe.StringData(argument), len(argument))
		copy(shown, string(redacted)+strings.Repeat(" ", len(argument))) // spaces overwrite the rest of the original
	}
}
