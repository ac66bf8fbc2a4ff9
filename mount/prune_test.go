//go:build linux

package mount_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestPruningLeavesMountsOnFiles has a container with more mounts on files than the kernel may keep nodes.
func TestPruningLeavesMountsOnFiles(t *testing.T) {
	const files, covered, limit = 40, 12, 8
	const container = `mount --bind "$0" "$1"; cd "$1"
for i in $(seq "$3"); do mount --bind "$2" "$i"; done
echo ready; read _; cat $(seq "$3")`
	all := newSerialBed(t, inproc.Config{NameNodes: 1, DataNodes: 2})
	all.run("old-kernel", func(b bed, root string) {
		for i := range files {
			b.put(fmt.Sprint(root, "/", i), "below\n")
		}
		var known func() int
		dir := b.mount(root, func(s *setup) { known = s.SetMaxNodes(limit); s.SetNoPrune() })
		config := b.t.TempDir() + "/config"
		must(b.t, os.WriteFile(config, []byte("above\n"), 0o644))
		program := b.program("unshare", "--mount", "sh", "-ec", container, dir, b.t.TempDir(), config, fmt.Sprint(covered))
		input, err := program.StdinPipe()
		pipe, other := program.StdoutPipe()
		must(b.t, err, other, program.Start())
		output := bufio.NewReader(pipe)
		_, err = output.ReadString('\n')
		must(b.t, err)

		virtual.Eventually(b.t, "a round finds the other files", func() bool {
			for i := range files {
				b.stat(fmt.Sprint(dir, "/", i))
			}
			return known() > covered+1
		})
		virtual.Eventually(b.t, "the kernel has forgotten the other files", func() bool { return known() <= covered+1 })
		_, err = io.WriteString(input, "\n")
		found, other := io.ReadAll(output)
		must(b.t, err, other, program.Wait())
		b.same("what the container reads", found, nil, strings.Repeat("above\n", covered))
	})
}
