//go:build linux

package protocols

import (
	"path/filepath"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestRsyncOfATree copies a tree with every kind of name and attribute, and compares it through another
// mount.
func TestRsyncOfATree(t *testing.T) {
	need(t, "rsync", "setfacl", "setfattr")
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	const script = `
		mkdir -p tree/$'d\xe9j\xe0' && cd tree
		setfacl -m d:g:50:rwx,u:7:rx $'d\xe9j\xe0'
		long=$(printf '\xe9%.0s' {1..255})
		for name in private $'d\xe9j\xe0/caf\xe9' $'Icon\r' "$long"; do echo text >"$name"; done
		chmod 600 private && setfacl -m u:1234:rw private
		for class in user trusted security; do setfattr -n $class.a -v 0x00ff private; done
		ln private $'\n' && ln -s "$long" link && mkfifo fifo && cd ..
		rsync -aHAX tree $3 "$1"/
		rsync -aHAX --checksum --delete --dry-run --itemize-changes tree $3 "$2"/`
	differences, err := bash(t, t.TempDir(), script, site.mount().dir, site.mount().dir, *treesFlag)
	check(t, err)
	if differences != "" {
		t.Errorf("through the other mount, rsync would change:\n%s", differences)
	}
}

// TestRemount uses mount(8), which passes the present options back to the helper.
func TestRemount(t *testing.T) {
	need(t, "mount.fuse3")
	site := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	const script = `
		remount() { mount -t fuse -o "remount,$1" "$program#dfs:/" "$PWD"; findmnt -no VFS-OPTIONS "$PWD"; }
		program=$1
		mkdir d && echo queued >d/f
		remount ro,noexec
		cat "$2/d/f"
		touch new 2>/dev/null || echo refused
		remount rw
		touch new`
	program, err := filepath.Abs(site.Command().Path)
	check(t, err)
	got, err := bash(t, site.mount("--writeback").dir, script, program, site.mount().dir)
	check(t, err)
	if want := "ro,nosuid,nodev,noexec,noatime\nqueued\nrefused\nrw,nosuid,nodev,noatime\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
