package display

import (
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Line escapes the characters that could control the terminal or mislead the reader. It is for messages and
// names, which may come from other machines.
func Line(text string) string { return dfs.Printable(text) }

// Sentence is Line for a text that may have several lines, like that of errors.Join. It joins the lines with "; ".
func Sentence(text string) string {
	return Line(strings.ReplaceAll(strings.TrimSpace(text), "\n", "; "))
}

// Quoted returns a name unchanged if it is safe to print, and otherwise escaped and in double quotes.
func Quoted(name string) string {
	if Line(name) == name {
		return name
	}
	return `"` + Line(strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(name)) + `"`
}

// Time formats a time in the local zone. It returns "" for the zero time.
func Time(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05")
}

// Age writes how long ago t was.
func Age(t, now time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return max(0, now.Sub(t)).Truncate(100*time.Millisecond).String() + " ago"
}

// SystemReason returns the operating system's message in err, like "permission denied", without the system call
// and the path.
func SystemReason(err error) string {
	if number, ok := errors.AsType[syscall.Errno](err); ok {
		return number.Error()
	}
	return err.Error()
}
