package waiting

import (
	"fmt"
	"time"
)

// endless is a timeout that nobody sits out, such as that of a hard mount.
const endless = 7 * 24 * time.Hour

// Notice returns the message that tells the user of a wait: its cause, its timeout, and a hint at how to change that.
func Notice(cause string, timeout time.Duration, hint string) string {
	if timeout >= endless {
		return cause
	}
	return fmt.Sprintf("%s; trying for %gs%s", cause, timeout.Seconds(), hint)
}
