//go:build linux

package protocols

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// trustCA runs a command on a desktop that trusts the cluster's CA. LibreOffice 7.4 reads only this file.
const trustCA = `mount --bind "$CA" /etc/ssl/certs/ca-certificates.crt && exec "$@"`

// TestDesktops runs the scripts in testdata/desktops against 'dfs server' with its defaults.
func TestDesktops(t *testing.T) {
	if !*desktopsFlag {
		t.Skip("'make suite NAME=desktops' runs this")
	}
	for _, c := range []struct {
		name, script, tool string
		url                func(*faults.Bed) string
	}{
		{"gio-webdav", "gio.py", "/usr/libexec/gvfsd-dav", func(b *faults.Bed) string { return strings.Replace(b.WebDAVURL("s1"), "https", "davs", 1) }},
		{"gio-sftp", "gio.py", "/usr/libexec/gvfsd-sftp", func(b *faults.Bed) string { return "sftp://bob@" + b.SFTPAddress("s1") }},
		{"libreoffice", "libreoffice.py", "soffice", func(b *faults.Bed) string { return b.WebDAVURL("s1") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			need(t, "dbus-run-session", c.tool)
			b := faults.New(t, faults.Options{Servers: make([]faults.Server, 1)})
			key := b.Key("bob", "write:/home/bob", "read:/pub")
			operator := b.Client()
			check(t, operator.MkdirAll(t.Context(), "/home/bob"))
			check(t, operator.SetQuota(t.Context(), "/home/bob", client.Quota{Bytes: 4 * mib}))
			_, err := operator.Upload(t.Context(), "/pub/notice.txt", strings.NewReader("notice\n"), client.UploadOptions{})
			check(t, err)

			script, err := filepath.Abs("testdata/desktops/" + c.script)
			check(t, err)
			home, err := os.MkdirTemp("", "home") // the path of ssh's control socket must be short
			check(t, err)
			t.Cleanup(func() { check(t, os.RemoveAll(home)) })
			environment := []string{
				"HOME=" + home, "XDG_RUNTIME_DIR=" + home, "PATH=" + sshOfHome(t, home) + ":" + os.Getenv("PATH"), "LANG=C.UTF-8", "GVFS_DISABLE_FUSE=1",
				"KEY=" + key, "CA=" + filepath.Join(b.Dir("s1"), "ca.pem"),
			}
			run(t, home, environment, "timeout", "300", "unshare", "--mount", "sh", "-c", trustCA, "-", "dbus-run-session", "/usr/bin/python3", script, c.url(b)+"/")
		})
	}
}

// sshOfHome returns a directory with an ssh that keeps its files in home. OpenSSH ignores $HOME, and would
// note the host key among those of whoever runs the test.
func sshOfHome(t *testing.T, home string) string {
	dir := t.TempDir()
	script := "#!/bin/sh\nexec /usr/bin/ssh -F none -o PubkeyAuthentication=no -o UserKnownHostsFile=" + home + "/known_hosts \"$@\"\n"
	check(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700))
	return dir
}
