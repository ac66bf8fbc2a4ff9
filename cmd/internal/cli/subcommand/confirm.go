package subcommand

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
)

// maxAnswer bounds the response to a question, in bytes.
const maxAnswer = 256

// Interactive tells whether a person can be asked: all three streams are terminals, and no JSON is wanted.
func (r *Run) Interactive() bool {
	stdout := r.Stdout
	if printed, ok := stdout.(*output); ok {
		stdout = printed.w
	}
	return !r.JSON && isTTY(r.Stdin) && isTTY(stdout) && isTTY(r.Stderr)
}

// isTTY is stricter than IsTerminal: it does not take the null device for a terminal.
func isTTY(stream any) bool {
	file, ok := stream.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ)
	return err == nil
}

// Confirm prints some sentences and a question, and tells whether the response is yes. The end of the
// input and an interruption count as no.
func (r *Run) Confirm(ctx context.Context, sentences []string, question string) bool {
	for _, sentence := range sentences {
		r.printError(display.Sentence(sentence))
	}
	fmt.Fprintf(r.Stderr, "%s [y/N] ", display.Sentence(question))
	responses := make(chan string, 1)
	go func() { // ends with the process, if nobody types
		input := bufio.NewReader(io.LimitReader(r.Stdin, maxAnswer))
		line, _ := input.ReadString('\n') // after an error, what was read so far is the answer
		responses <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return false
	case answer := <-responses:
		return answer == "y" || answer == "yes"
	}
}
