package cli_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// programVariable makes the binary of this test one of the programs.
const programVariable = "DFS_TEST_PROGRAM"

var programs = map[string]cli.Program{"dfs": withoutWaiting, "lingers": lingers, "arguments": showsArguments}

// lagging is what an upload says when it has not waited for the third replica.
var lagging = regexp.MustCompile(`(?m)^dfs: .*stored with 2 of 3 replicas.*\n`)

// withoutWaiting is dfs without the notices of a request that takes two seconds and of a replica that
// lags, as any may on a busy disk. Scripts and tests compare all that a process prints.
func withoutWaiting(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Main(ctx, args, stdin, stdout, waitingFilter{stderr})
}

// waitingFilter relies on each notice being one write.
type waitingFilter struct{ to io.Writer }

func (f waitingFilter) Write(p []byte) (int, error) {
	if len(waiting.Find(p)) == len(p) || len(lagging.Find(p)) == len(p) {
		return len(p), nil
	}
	return f.to.Write(p)
}

// showsArguments prints its arguments, and then its command line as other users see it.
func showsArguments(_ context.Context, args []string, _ io.Reader, stdout, _ io.Writer) int {
	line, err := os.ReadFile("/proc/self/cmdline")
	fmt.Fprintf(stdout, "%s\n%q %v", strings.Join(args, " "), line, err)
	return 0
}

// lingers says when it has begun and when its terminal has ended; then it stays
// until its input is over.
func lingers(ctx context.Context, _ []string, stdin io.Reader, stdout, _ io.Writer) int {
	// The signal stays caught to the end: on a busy machine, the handler of one that was sent
	// before the input ended may run after that.
	ctx, _ = cli.UntilHangup(ctx)
	fmt.Fprintln(stdout, "begun")
	<-ctx.Done()
	fmt.Fprintln(stdout, "ended")
	_, _ = io.Copy(io.Discard, stdin) // there is nothing in it
	return 0
}

// process is a program in a process of its own, through a shell, with the binary as "$0".
func process(t *testing.T, program, script string, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	command := exec.CommandContext(ctx, "sh", append([]string{"-c", script, os.Args[0]}, args...)...)
	command.Env = append(os.Environ(), programVariable+"="+program)
	return command
}

// defaultSignals lets the processes that a test starts receive SIGHUP and SIGINT, also under nohup
// or as a background job: a child inherits which signals are ignored, but not which are handled.
func defaultSignals(t *testing.T) {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGHUP, syscall.SIGINT)
	t.Cleanup(func() { signal.Stop(caught) })
}

// The first signal ends a run in good order, and so does the end of its terminal;
// a signal that was ignored is no signal.
func TestSignals(t *testing.T) {
	defaultSignals(t)
	for name, test := range map[string]struct {
		script string
		send   []syscall.Signal // the last one ends it
	}{
		"hangup":       {`exec "$0" "$@"`, []syscall.Signal{syscall.SIGHUP}},
		"kill":         {`exec "$0" "$@"`, []syscall.Signal{syscall.SIGTERM}},
		"interrupt":    {`exec "$0" "$@"`, []syscall.Signal{syscall.SIGINT}},
		"nohup":        {`trap '' HUP; exec "$0" "$@"`, []syscall.Signal{syscall.SIGHUP, syscall.SIGTERM}},
		"no interrupt": {`trap '' INT; exec "$0" "$@"`, []syscall.Signal{syscall.SIGINT, syscall.SIGTERM}},
	} {
		t.Run(name, func(t *testing.T) {
			url, awaitRequest := silentServer(t)
			command := process(t, "dfs", test.script, "--namenodes", url, "ls")
			var said bytes.Buffer
			command.Stderr = &said
			if err := command.Start(); err != nil {
				t.Fatal(err)
			}
			for i, s := range test.send {
				awaitRequest() // it is at work, also after an ignored signal: it asks again
				if err := command.Process.Signal(s); err != nil {
					t.Fatal(i, err)
				}
			}
			_ = command.Wait() // the exit code tells
			if code := command.ProcessState.ExitCode(); code != 1 || !strings.Contains(said.String(), "signal received") {
				t.Errorf("exit %d, %q", code, said.String())
			}
		})
	}
}

// A terminal that tells twice that it is gone does not kill what is cleaning up.
func TestTwoHangups(t *testing.T) {
	defaultSignals(t)
	command := process(t, "lingers", `exec "$0"`)
	stdin, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	for _, want := range []string{"begun", "ended"} {
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("it said %q, not %q", lines.Text(), want)
		}
		if err := command.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}
	if err := stdin.Close(); err != nil {
		t.Error(err)
	}
	if err := command.Wait(); err != nil {
		t.Errorf("it ended with %v", err)
	}
}

// silentServer takes requests and never answers. Await waits until somebody asks.
func silentServer(t *testing.T) (url string, await func()) {
	asked := make(chan struct{})
	server := port.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case asked <- struct{}{}:
		case <-t.Context().Done():
		}
		<-t.Context().Done()
	}))
	return server.URL, func() {
		t.Helper()
		select {
		case <-asked:
		case <-time.After(time.Minute):
			t.Fatal("nobody asks")
		}
	}
}

// An input that is closed, or nothing to read from, is no empty file, and what is
// there stays.
func TestInputsThatAreNone(t *testing.T) {
	s := newCluster(t, 1, 1)
	dir := t.TempDir()
	file := writeFile(t, filepath.Join(dir, "file"), "content")
	s.ok("upload", "--replication", "1", file, "/f")
	for script, want := range map[string]struct {
		code int
		says string
	}{
		`exec "$0" "$@" - /f <&-`:                          {1, "standard input is closed"},
		`exec "$0" "$@" /dev/stdin /f <&-`:                 {1, "standard input is closed"},
		`exec "$0" "$@" /dev/fd/0 /f <&-`:                  {1, "standard input is closed"},
		`exec "$0" "$@" - /f <` + dir:                      {1, "standard input cannot be read: is a directory"},
		`exec "$0" "$@" - /f 0>` + dir + `/other`:          {1, "standard input is not open for reading"},
		`exec "$0" "$@" ` + dir + ` /f`:                    {1, dir + " is a directory"},
		`exec "$0" "$@" "" /f`:                             {2, "the name of a source is empty"},
		`exec "$0" "$@" ` + file + ` ` + file + ` /d/`:     {2, "have the same name, file"},
		`exec "$0" "$@" ` + file + ` ./` + file + ` /d/`:   {2, "have the same name, file"},
		`exec "$0" "$@" ` + dir + `/none /f`:               {1, dir + "/none: no such file or directory"},
		`exec "$0" "$@" - /empty </dev/null`:               {0, ""},
		`exec "$0" "$@" /dev/null /f2`:                     {0, ""},
		`echo some | "$0" "$@" /dev/stdin /some`:           {0, ""},
		`exec "$0" "$@" - /g <` + file:                     {0, ""},
		`exec "$0" "$@" - /h 0<>` + dir + `/new`:           {0, ""},
		`exec 9<` + file + `; exec "$0" "$@" /dev/fd/9 /i`: {0, ""},
	} {
		command := process(t, "dfs", script, "--namenodes", s.names, "upload", "--replication", "1", "-f")
		var said bytes.Buffer
		command.Stderr = &said
		_ = command.Run() // the exit code tells
		if code := command.ProcessState.ExitCode(); code != want.code || !strings.Contains(said.String(), want.says) || strings.Count(said.String(), "\n") > 1 {
			t.Errorf("%s: exit %d, %q; want %d, %q", script, code, said.String(), want.code, want.says)
		}
	}
	s.equal("content", "cat", "/f")
	s.equal("", "cat", "/empty")
	s.equal("some\n", "cat", "/some")
	s.equal("content", "cat", "/g")
	s.equal("content", "cat", "/i")
	s.fails("there is no /d", "stat", "/d")
}

// Whatever is printed and cannot be is a failure, said once.
func TestOutputThatIsLost(t *testing.T) {
	s := newCluster(t, 1, 1)
	file := writeFile(t, filepath.Join(t.TempDir(), "file"), strings.Repeat("content", 1000))
	s.ok("upload", "--replication", "1", file, "/f")
	for _, args := range []string{
		"ls", "ls -l", "ls --json", "ls / /", "ls / /f", "stat /f", "stat /f /f", "stat --chunks /f", "stat --json /f", "cat /f", "cat /f /f", "download /f -", "download /f /dev/stdout",
		"nodes", "nodes --json", "fsck", "fsck --json", "admin members", "admin members --json", "admin leader", "admin kept", "admin backup -",
		"admin snapshot", "mkdir --json /d", "mv --json /d /e", "rm --json /e", "setrep --json 1 /f", "version", "version --json", "--help", "help ls", "ls --help", "admin",
	} {
		command := process(t, "dfs", `exec "$0" "$@" >/dev/full`, append([]string{"--namenodes", s.names}, strings.Fields(args)...)...)
		var said bytes.Buffer
		command.Stderr = &said
		_ = command.Run() // the exit code tells
		got := said.String()
		if code := command.ProcessState.ExitCode(); code != 1 || strings.Count(got, "\n") != 1 || !strings.Contains(got, "standard output cannot be written: no space left on device") {
			t.Errorf("dfs %s: exit %d, %q", args, code, got)
		}
	}
	// One who has read enough is no failure to talk about.
	command := process(t, "dfs", `"$0" "$@" | head -c 1`, "--namenodes", s.names, "cat", "/f", "/f", "/f")
	var said bytes.Buffer
	command.Stderr = &said
	if out, err := command.Output(); err != nil || string(out) != "c" || said.Len() > 0 {
		t.Errorf("%q, %v, %q", out, err, said.String())
	}
}
