//go:build linux

package protocols

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const pages = "../../docs/connect"

var (
	shellBlock = regexp.MustCompile("(?ms)^```sh\n(.*?)^```$")
	fileBlock  = regexp.MustCompile("(?ms)^<!-- file: ~/(\\S+) -->\n```\\w+\n(.*?)^```$")
)

// tools are what each page needs.
var tools = map[string][]string{
	"aws": {"aws", "curl"}, "boto3": {"aws", "curl"}, "sts": {"aws"}, "rclone": {"rclone"}, "restic": {"restic"}, "s3cmd": {"s3cmd"}, "curl": {"curl"},
	"davfs2": {"/dev/fuse", "mount.davfs"}, "sshfs": {"/dev/fuse", "sshfs", "sftp"}, "mount": {"/dev/fuse", "fio"},
	"s3fs": {"/dev/fuse", "s3fs"}, // in juicedata/juicefs#3373, mkdir through it gave EIO
}

// TestPages follows each page on a laptop that reaches a gateway over TLS. The page's files go into
// an empty home, and its blocks marked sh into page.sh. The script testdata/pages/PAGE.sh makes the
// sample data, runs page.sh, and checks the result.
func TestPages(t *testing.T) {
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 3})
	certificate, key := s.certificate()
	g := s.gateway("gateway", "--tls-cert", certificate, "--tls-key", key)
	ca := readFile(t, certificate)
	texts := readPages(t)
	for page, text := range texts {
		if tools[page] == nil {
			if shellBlock.MatchString(text) {
				t.Errorf("%s has commands, but no entry in tools", page)
			}
			continue
		}
		home := t.TempDir()
		// The credentials of S3 have to come from the page's files.
		environment := slices.DeleteFunc(g.environment(home), func(v string) bool {
			return strings.HasPrefix(v, "AWS_ACCESS_KEY_ID=") || strings.HasPrefix(v, "AWS_SECRET_ACCESS_KEY=")
		})
		t.Run(page, func(t *testing.T) {
			need(t, tools[page]...)
			t.Parallel()
			defer unmountBelow(t, home)
			fill := strings.NewReplacer("HOST", "localhost", "9100", g.s3, "9101", g.webdav, "9102", g.sftp, "/home/alice", home, "SECRET\n", s.key+"\n", `SECRET"`, s.key+`"`)
			writeHome(t, home, "dfs-ca.pem", ca)
			setUpHome(t, home, fill.Replace(texts["aws"])) // other pages use its profile
			setUpHome(t, home, fill.Replace(text))
			script, err := filepath.Abs("testdata/pages/" + page + ".sh")
			check(t, err)
			run(t, home, environment, "timeout", "150", "bash", "-euxo", "pipefail", script)
		})
	}
}

// readPages returns the pages by name. Each section of s3-tools.md and webdav.md counts as a page,
// and one of sign-in.md as the page sts.
func readPages(t *testing.T) map[string]string {
	names, err := filepath.Glob(pages + "/*.md")
	check(t, err)
	texts := make(map[string]string)
	for _, name := range names {
		texts[strings.TrimSuffix(filepath.Base(name), ".md")] = readFile(t, name)
	}
	for _, page := range []string{"s3-tools", "webdav"} {
		sections := strings.Split(texts[page], "\n## ")
		texts[page] = sections[0]
		for _, section := range sections[1:] {
			heading, text, _ := strings.Cut(section, "\n")
			texts[heading] = text
		}
	}
	_, fromAKey, _ := strings.Cut(readFile(t, pages+"/../sign-in.md"), "\n### From a key\n")
	texts["sts"], _, _ = strings.Cut(fromAKey, "\n## ")
	for page := range tools {
		if texts[page] == "" {
			t.Errorf("there is no page for %s", page)
		}
	}
	return texts
}

// setUpHome writes a page, its commands and its files.
func setUpHome(t *testing.T, home, page string) {
	var commands string
	for _, block := range shellBlock.FindAllStringSubmatch(page, -1) {
		commands += block[1]
	}
	writeHome(t, home, "page.md", page)
	writeHome(t, home, "page.sh", commands)
	for _, block := range fileBlock.FindAllStringSubmatch(page, -1) {
		writeHome(t, home, block[1], block[2])
	}
}

func writeHome(t *testing.T, home, name, content string) {
	file := filepath.Join(home, name)
	check(t, os.MkdirAll(filepath.Dir(file), 0o700))
	check(t, os.WriteFile(file, []byte(content), 0o600))
}

func readFile(t testing.TB, name string) string {
	content, err := os.ReadFile(name)
	check(t, err)
	return string(content)
}

// certificate returns the files of a self-signed certificate for localhost, and of its key.
func (s *site) certificate() (certificate, key string) {
	need(s.t, "openssl")
	certificate, key = s.Path("s3.crt"), s.Path("s3.key")
	run(s.t, ".", nil, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost",
		"-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", certificate)
	return certificate, key
}

// run returns what a program prints. That goes to a file, which a daemon may keep open.
func run(t testing.TB, dir string, environment []string, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
	defer cancel()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	check(t, err)
	defer output.Close()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, environment, output, output
	failure := cmd.Run()
	printed := readFile(t, output.Name())
	if failure != nil {
		t.Fatalf("%s: %v\n%s", program, failure, printed[max(0, len(printed)-4000):])
	}
	return printed
}

// unmountBelow takes away what a script that failed has left.
func unmountBelow(t *testing.T, dir string) {
	for _, left := range regexp.MustCompile(regexp.QuoteMeta(dir)+`\S*`).FindAllString(readFile(t, "/proc/mounts"), -1) {
		t.Errorf("%s is still mounted; unmounting it: %v", left, syscall.Unmount(left, syscall.MNT_DETACH))
	}
}
