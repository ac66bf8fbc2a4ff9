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

// Notice prints a line to standard error that is not a failure. --quiet hides it.
func (r *Run) Notice(message string) {
	if !r.Quiet {
		r.printError(display.Sentence(message))
	}
}

// Complain prints one error on one line.
func (r *Run) Complain(err error) {
	code := ""
	// --verbose adds the code, unless the error has none.
	if _, coded := errors.AsType[*dfs.Error](err); r.Verbose && (coded || dfs.CodeOf(err) != dfs.Internal) {
		code = fmt.Sprintf(" (%s)", display.Line(string(dfs.CodeOf(err))))
	}
	r.printError(plainTime(display.Sentence(err.Error())) + r.adviceOn(err) + code)
}

// loginAdvice is for a user who has named no cluster, and finds no NameNode at the default addresses.
const loginAdvice = "if the cluster is elsewhere, run 'dfs login https://HOST:8000' first"

// adviceOn returns what the command line adds to the message of an error, or "".
func (r *Run) adviceOn(err error) string {
	if dfs.ReasonOf(err) == dfs.NoNameNode && r.namesNoCluster.Load() {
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
	b := &Buffered{to: r}
	b.Run = &Run{
		Name: r.Name, Stdin: r.Stdin, Stdout: &b.out, Stderr: &b.errors, Network: r.Network, NameNodes: r.NameNodes, Cluster: r.Cluster,
		JSON: r.JSON, Quiet: r.Quiet, Verbose: r.Verbose, Timeout: r.Timeout, Glob: r.Glob, NoGlob: r.NoGlob,
	}
	return b
}

// Buffered is a Run that prints into memory, and makes no client.
type Buffered struct {
	*Run
	to          *Run
	out, errors bytes.Buffer
}

// Empty tells whether there is nothing to flush.
func (b *Buffered) Empty() bool { return b.out.Len()+b.errors.Len() == 0 }

// Flush prints what has waited.
func (b *Buffered) Flush() error {
	b.to.printing.Lock()
	defer b.to.printing.Unlock()
	_, _ = b.errors.WriteTo(b.to.Stderr) // there is nowhere to tell of a failure
	_, err := b.out.WriteTo(b.to.Stdout)
	return err
}

// Colours tells whether the output may be coloured: only on a terminal, and not with NO_COLOR or TERM=dumb.
func (r *Run) Colours() bool {
	return IsTerminal(r.Stdout) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}
