package cli_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// runs tells whether a process exists, and is no zombie.
func runs(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

func TestNoProgramOutlivesItsLock(t *testing.T) {
	defaultSignals(t)
	s := newCluster(t, 1, 1)
	// The workers ignore SIGTERM, and the script ends with its input. Timeout makes a process group of its own.
	const worker = `sh -c 'trap "" TERM; echo $$ $DFS_LOCK_TOKEN; exec sleep 600'`
	const script = worker + ` & timeout 600 ` + worker + ` & (timeout 600 env -i DFS_LOCK_TOKEN=$DFS_LOCK_TOKEN ` + worker + ` &); read line`
	for name, end := range map[string]func(dfs *os.Process, input io.Closer, token string) error{
		"ended":       func(_ *os.Process, input io.Closer, _ string) error { return input.Close() },
		"interrupted": func(dfs *os.Process, _ io.Closer, _ string) error { return dfs.Signal(syscall.SIGINT) },
		"killed":      func(dfs *os.Process, _ io.Closer, _ string) error { return dfs.Kill() },
		"lost": func(_ *os.Process, _ io.Closer, token string) error {
			s.equal("", "lock", "release", token)
			return nil
		},
	} {
		command := process(t, "dfs", `exec "$0" "$@"`, "--namenodes", s.names, "lock", "run", "--ttl", "6s", "/"+name, "sh", "-c", script)
		input, err := command.StdinPipe()
		succeed(t, err)
		output, err := command.StdoutPipe()
		succeed(t, err)
		succeed(t, command.Start())
		workers := make([]int, 3)
		var token uint64
		for i := range workers {
			_, err = fmt.Fscan(output, &workers[i], &token)
			succeed(t, err)
		}
		succeed(t, end(command.Process, input, strconv.FormatUint(token, 10)))
		if command.Wait() == nil {
			t.Errorf("%s: exit 0", name)
		}
		virtual.Eventually(t, name+": the workers have ended", func() bool { return !slices.ContainsFunc(workers, runs) })
	}
}

// The script reads the terminal in spite of its own process group, and so does its caller afterwards.
func TestALockedCommandGetsTheTerminal(t *testing.T) {
	s := newCluster(t, 1, 1)
	keyboard, terminal := openTerminal(t)
	defer keyboard.Close()
	command := process(t, "dfs", `"$0" "$@"; read line; echo "outside $line"`,
		"--namenodes", s.names, "lock", "run", "/job", "sh", "-c", `head -n 1 | sed 's/^/inside /'; read line; echo "resumed $line"`)
	command.Stdin, command.Stdout, command.Stderr = terminal, terminal, terminal
	command.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	succeed(t, command.Start(), terminal.Close())
	screen := bufio.NewScanner(keyboard)
	for _, step := range []struct{ typed, shown string }{{"one\n", "inside one"}, {"\x1atwo\n", "resumed two"}, {"three\n", "outside three"}} {
		_, err := keyboard.WriteString(step.typed)
		succeed(t, err)
		for !strings.Contains(screen.Text(), step.shown) {
			if !screen.Scan() {
				t.Fatalf("the terminal has ended without %q", step.shown)
			}
		}
	}
	succeed(t, command.Wait())
}
