package verb

import (
	"fmt"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Say prints a sentence on one line.
func (r *Run) Say(format string, args ...any) error {
	_, err := fmt.Fprintln(r.Stdout, display.Sentence(fmt.Sprintf(format, args...)))
	return err
}

// PrintJSON prints an object, as the servers would.
func (r *Run) PrintJSON(v any) error {
	text, err := display.JSON(v, "")
	if err != nil {
		return err
	}
	_, err = r.Stdout.Write(text)
	return err
}

// PrintLine prints an object on one line, for what comes as a stream.
func (r *Run) PrintLine(v any) error {
	text, err := display.JSONLine(v)
	if err != nil {
		return err
	}
	_, err = r.Stdout.Write(text)
	return err
}

// Show prints one line of a stream: the object with --json, else the text.
func (r *Run) Show(v any, format string, args ...any) error {
	if r.JSON {
		return r.PrintLine(v)
	}
	_, err := fmt.Fprintf(r.Stdout, format+"\n", args...)
	return err
}

// PrintLines prints sentences under a table.
func (r *Run) PrintLines(lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(r.Stdout, display.Line(line)); err != nil {
			return err
		}
	}
	return nil
}

// Notice tells, on one line, something that is no failure.
func (r *Run) Notice(message string) {
	if !r.Quiet {
		all := len(arguments.SplitList(r.NameNodes)) // one that is not named may be about to respond
		r.printError(r.withLoginAdvice(display.Sentence(message), all))
	}
}

// Complain prints one error on one line.
func (r *Run) Complain(err error) {
	code := ""
	if r.Verbose && dfs.CodeOf(err) != "" {
		code = fmt.Sprintf(" (%s)", display.Line(string(dfs.CodeOf(err))))
	}
	r.printError(r.withLoginAdvice(fullAdvice(plainTime(display.Sentence(err.Error()))), 1) + code)
}

// withLoginAdvice completes a failure to find a NameNode at the default addresses, which is what a
// user sees who has named no cluster. During a failover some of those addresses have a NameNode. So
// the text must say of all that it names, and of at least so many, that nobody is there.
func (r *Run) withLoginAdvice(text string, least int) string {
	named, empty := 0, 0
	for _, address := range arguments.SplitList(arguments.DefaultNameNodes) {
		named += strings.Count(text, address)
		empty += strings.Count(text, address+": connection refused") + strings.Count(text, address+" is not a NameNode")
	}
	if r.NameNodes != arguments.DefaultNameNodes || empty < named || empty < least {
		return text
	}
	return text + "; if the cluster is elsewhere, run 'dfs login https://HOST:8000' first"
}

// fullAdvice completes the advice on a full quota. A NameNode cannot reword it, because its
// refusals are part of the replicated state.
func fullAdvice(text string) string {
	return strings.Replace(text, "so try 'dfs trash empty'", "so run 'dfs trash empty' on that directory (what other keys deleted takes an admin, with --all)", 1)
}

// plainTime replaces what Go says of a context that has ended, and what nobody
// else understands.
func plainTime(text string) string {
	return strings.NewReplacer("context deadline exceeded", "timed out", "context canceled", "interrupted").Replace(text)
}

func (r *Run) printError(line string) {
	r.printing.Lock()
	defer r.printing.Unlock()
	fmt.Fprintf(r.Stderr, "%s: %s\n", r.Name, line)
}

// Colours tells whether the output may have some: only on a terminal, and not with NO_COLOR.
func (r *Run) Colours() bool {
	return IsTerminal(r.Stdout) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}
