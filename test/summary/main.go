// Command summary runs a command that prints as 'go test -json' does. It prints what plain 'go test'
// would, and then the tests that were skipped, by reason. It exits as the command does.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "summary:", err)
		os.Exit(1)
	}
}

func run(command []string, w io.Writer) error {
	if len(command) == 0 {
		return errors.New("usage: summary go test -json PACKAGES")
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	unread := summarize(events, w)
	return errors.Join(unread, cmd.Wait())
}

// event is a line of 'go doc test2json'.
type event struct{ Action, Package, Test, Output string }

// suite is one package. It has the output of the package itself, and of each test that has not passed.
type suite struct {
	own   []string
	tests map[string][]string
}

func summarize(events io.Reader, w io.Writer) error {
	suites := make(map[string]*suite)
	skipped := make(map[string][]string) // names, by reason
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			printSkipped(w, skipped)
			return nil
		}
		if err != nil {
			return err
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			e.Output = string(line)
		}
		if e.Package == "" { // of the compiler
			fmt.Fprint(w, e.Output)
			continue
		}
		if suites[e.Package] == nil {
			suites[e.Package] = &suite{tests: make(map[string][]string)}
		}
		suites[e.Package].take(e, w, skipped)
	}
}

var progress = regexp.MustCompile(`^=== (RUN|PAUSE|CONT|NAME) `)

func (s *suite) take(e event, w io.Writer, skipped map[string][]string) {
	ended := e.Action == "pass" || e.Action == "skip" || e.Action == "fail"
	switch {
	case e.Test == "" && ended:
		s.print(w, e.Action == "fail")
	case e.Test == "":
		s.own = append(s.own, e.Output)
	case e.Action == "skip":
		reason := lastMessage(s.tests[e.Test])
		skipped[reason] = append(skipped[reason], e.Test)
		delete(s.tests, e.Test)
	case e.Action == "pass":
		delete(s.tests, e.Test)
	case e.Action == "output" && !progress.MatchString(e.Output):
		s.tests[e.Test] = append(s.tests[e.Test], e.Output)
	}
}

// print gives a package that has not failed its last line only.
func (s *suite) print(w io.Writer, failed bool) {
	if !failed {
		fmt.Fprint(w, strings.Join(s.own[max(0, len(s.own)-1):], ""))
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.tests)) {
		lines := s.tests[name]
		verdict := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), "--- FAIL: "+name) })
		if verdict >= 0 { // it comes before the messages
			fmt.Fprint(w, lines[verdict])
			lines = slices.Delete(lines, verdict, verdict+1)
		}
		fmt.Fprint(w, strings.Join(lines, ""))
	}
	fmt.Fprint(w, strings.Join(s.own, ""))
}

var message = regexp.MustCompile(`^\s+\S+\.go:\d+: (.*)`)

func lastMessage(lines []string) string {
	for _, line := range slices.Backward(lines) {
		if found := message.FindStringSubmatch(line); found != nil {
			return found[1]
		}
	}
	return "no reason is given"
}

func printSkipped(w io.Writer, skipped map[string][]string) {
	const named = 3
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		names := skipped[reason]
		slices.Sort(names)
		list := strings.Join(names[:min(len(names), named)], ", ")
		if len(names) > named {
			list += fmt.Sprintf(" and %d more", len(names)-named)
		}
		fmt.Fprintf(w, "skipped %s: %s\n", list, reason)
	}
}
