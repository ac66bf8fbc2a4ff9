package subcommand

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Say prints a formatted message on one line of standard output, with control characters escaped.
func (r *Run) Say(format string, args ...any) error {
	_, err := fmt.Fprintln(r.Stdout, display.Sentence(fmt.Sprintf(format, args...)))
	return err
}

// PrintJSON prints v as indented JSON.
func (r *Run) PrintJSON(v any) error {
	text, err := display.JSON(v, "")
	if err != nil {
		return err
	}
	_, err = r.Stdout.Write(text)
	return err
}

// PrintLine prints v as JSON on a single line, for commands that print a stream of objects.
func (r *Run) PrintLine(v any) error {
	text, err := display.JSONLine(v)
	if err != nil {
		return err
	}
	_, err = r.Stdout.Write(text)
	return err
}

// Show prints one line of results: v as JSON with --json, and otherwise the formatted text, which it does not escape.
func (r *Run) Show(v any, format string, args ...any) error {
	if r.JSON {
		return r.PrintLine(v)
	}
	_, err := fmt.Fprintf(r.Stdout, format+"\n", args...)
	return err
}

// PrintLines prints lines of plain text on standard output, with control characters escaped.
func (r *Run) PrintLines(lines []string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(r.Stdout, display.Line(line)); err != nil {
			return err
		}
	}
	return nil
}

// Notice prints a line to standard error that is not a failure. --quiet hides it.
func (r *Run) Notice(message string) {
	if !r.Quiet {
		r.printError(display.Sentence(message))
	}
}

// Complain prints an error on one line of standard error, even with --quiet. --verbose adds the error's code.
func (r *Run) Complain(err error) {
	code := ""
	if r.Verbose && hasCode(err) {
		code = fmt.Sprintf(" (%s)", display.Line(string(dfs.CodeOf(err))))
	}
	message := plainTime(display.Sentence(err.Error()))
	r.printError(message + r.adviceOn(err) + code)
}

// hasCode tells whether err has a code of its own. dfs.CodeOf returns dfs.Internal for an error that has none.
func hasCode(err error) bool {
	_, isDFSError := errors.AsType[*dfs.Error](err)
	return isDFSError || dfs.CodeOf(err) != dfs.Internal
}

// loginAdvice is for a user who has named no cluster, and finds no NameNode at the default addresses.
const loginAdvice = "if the cluster is elsewhere, run 'dfs login https://HOST:8000' first"

// adviceOn returns what the command line adds to the message of an error, or "".
func (r *Run) adviceOn(err error) string {
	if dfs.ReasonOf(err) == dfs.NoNameNode && r.usesDefaultNameNodes.Load() {
		return "; " + loginAdvice
	}
	return ""
}

// plainTime replaces Go's messages for an ended context with words that users understand.
func plainTime(text string) string {
	return strings.NewReplacer("context deadline exceeded", "timed out", "context canceled", "interrupted").Replace(text)
}

func (r *Run) printError(line string) {
	r.printing.Lock()
	defer r.printing.Unlock()
	fmt.Fprintf(r.Stderr, "%s: %s\n", r.Name, line)
}

// Buffered returns a Run for work that runs concurrently with other work. Its output is held until Flush.
func (r *Run) Buffered() *Buffered {
	b := &Buffered{parent: r}
	b.Run = &Run{
		Name: r.Name, Stdin: r.Stdin, Stdout: &b.stdout, Stderr: &b.stderr,
		Network: r.Network, NameNodes: r.NameNodes, Cluster: r.Cluster,
		JSON: r.JSON, Quiet: r.Quiet, Verbose: r.Verbose, Timeout: r.Timeout, Glob: r.Glob, NoGlob: r.NoGlob,
	}
	return b
}

// Buffered is a Run that prints into memory. It is only for printing, and must not be used to make a client.
type Buffered struct {
	*Run
	parent         *Run // receives the output in Flush
	stdout, stderr bytes.Buffer
}

// Empty tells whether there is nothing to flush.
func (b *Buffered) Empty() bool { return b.stdout.Len()+b.stderr.Len() == 0 }

// Flush writes the buffered output to the streams of the Run that b was made from.
func (b *Buffered) Flush() error {
	b.parent.printing.Lock()
	defer b.parent.printing.Unlock()
	_, _ = b.stderr.WriteTo(b.parent.Stderr) // there is nowhere to tell of a failure
	_, err := b.stdout.WriteTo(b.parent.Stdout)
	return err
}

// Colours tells whether the output may be coloured: only on a terminal, and not with NO_COLOR or TERM=dumb.
func (r *Run) Colours() bool {
	return IsTerminal(r.Stdout) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}
