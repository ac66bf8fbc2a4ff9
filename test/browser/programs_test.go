//go:build linux

package browser

import (
	"net"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const clientSecret = "the secret of the client dfs"

// startProvider runs provider.mjs until stop is called or the test ends.
func startProvider(t *testing.T, issuer, dashboard string) (stop func()) {
	return startProgram(t, hostPort(issuer), exec.Command("node", "provider.mjs", issuer, dashboard+"/ui/callback", clientSecret))
}

// startProgram returns once a program listens at an address. What it prints is shown if the test fails.
func startProgram(t *testing.T, address string, process *exec.Cmd) (stop func()) {
	var output strings.Builder
	process.Stdout, process.Stderr = &output, &output
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, process.Start())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = process.Wait() // it is killed, or else its output says why it has ended
	}()
	stop = sync.OnceFunc(func() {
		_ = process.Process.Kill() // fails only if it has ended
		<-ended
	})
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Logf("the output of %s:\n%s", process.Path, &output)
		}
	})
	virtual.Eventually(t, process.Path+" listens at "+address, func() bool {
		select {
		case <-ended:
			t.Fatalf("%s has ended", process.Path)
		default:
		}
		connection, err := net.Dial("tcp", address)
		return err == nil && connection.Close() == nil
	})
	return stop
}
