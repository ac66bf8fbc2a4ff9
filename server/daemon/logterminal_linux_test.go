package daemon_test

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/server/daemon"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// terminal returns both ends of a pseudo-terminal: what a person sees, and what
// a process writes to.
func terminal(t *testing.T) (screen, tty *os.File) {
	t.Helper()
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudo-terminals here: %v", err)
	}
	t.Cleanup(func() { screen.Close() })
	fd := int(screen.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Skipf("no pseudo-terminals here: %v", err)
	}
	t.Cleanup(func() { tty.Close() })
	return screen, tty
}

// TestStoppedTerminal: a terminal on which somebody has typed Ctrl-S takes
// nothing, which holds up nobody; Ctrl-Q brings all of it.
func TestStoppedTerminal(t *testing.T) {
	screen, tty := terminal(t)
	const ctrlS, ctrlQ = "\x13", "\x11"
	if _, err := screen.WriteString(ctrlS); err != nil {
		t.Fatal(err)
	}
	s := openSink(t, tty, daemon.DefaultLogLimit)
	for i := range 2000 {
		write(t, s, fmt.Sprintf("line %d\n", i))
	}
	s.Close(time.Millisecond) // returns although the terminal takes nothing
	if _, err := screen.WriteString(ctrlQ); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewReader(screen); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(line, "line 0") {
			break
		}
	}
	screen.Close() // what is still being written fails, and the goroutine ends
}

// TestTerminalGoesAway: a terminal that was closed is an error for every line,
// and no more than that.
func TestTerminalGoesAway(t *testing.T) {
	screen, tty := terminal(t)
	s := openSink(t, tty, 1000)
	screen.Close()
	for range 1000 {
		write(t, s, "to a terminal that is gone\n")
	}
	virtual.Eventually(t, "lines are dropped", func() bool { return s.Dropped() > 0 })
	s.Close(time.Millisecond)
}
