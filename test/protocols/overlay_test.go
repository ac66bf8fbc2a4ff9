//go:build linux

package protocols

import (
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestAMountIsTheLowerLayerOfAnOverlay has the kernel itself open directories, which it does not repeat after ESTALE.
func TestAMountIsTheLowerLayerOfAnOverlay(t *testing.T) {
	m := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2}).mount()
	_, err := bash(t, t.TempDir(), `
		mkdir -p "$1"/{bin,lib} upper/{bin,lib} work job
		echo code >"$1/lib/libx.so"
		ln -s lib "$1/lib64"
		mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" job
		trap 'umount job' EXIT
		for round in 1 2 3; do
			ls -lR job
			cp -a job "copy$round"
			echo "$round" >>job/lib64/libx.so
		done`, m.dir)
	check(t, err)
}
