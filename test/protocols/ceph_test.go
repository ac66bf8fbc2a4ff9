//go:build linux

package protocols

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// cephLeftOut are the markers of tests that Amazon fails itself, that need Ceph's own settings, or
// that are about other services.
var cephLeftOut = []string{
	"fails_on_aws", "lifecycle_expiration", "lifecycle_transition", "cloud_transition", "cloud_restore", "storage_class", "encryption", "sse_s3",
	"bucket_logging", "s3website", "object_lock", "test_of_sts", "iam_tenant", "webidentity_test", "checksum", "appendobject", "sns",
}

// So many of the 467 tests at commit 8f0ae7b must pass.
const (
	cephAtLeast         = 435
	cephAtLeastOfDebian = 380 // its boto3 cannot send conditional writes or the newer checksums
)

// TestSuiteOfCeph runs ceph/s3-tests, unchanged, with three keys for its three accounts.
func TestSuiteOfCeph(t *testing.T) {
	needCeph(t)
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2})
	atLeast := cephAtLeastOfDebian
	if hasOwnPython() {
		atLeast = cephAtLeast
	}
	passed, _ := runCeph(t, s, "not "+strings.Join(cephLeftOut, " and not "), *onlyFlag, "--disks-encrypted")
	if *onlyFlag == "" && passed < atLeast {
		t.Error("too few tests pass")
	}
}

// TestSuiteOfCephOnEncryptedDirectories runs its tests of SSE-S3 in a cluster that requires
// encryption. Those that also need SSE-C or SSE-KMS are left out.
func TestSuiteOfCephOnEncryptedDirectories(t *testing.T) {
	needCeph(t)
	if *onlyFlag != "" {
		t.Skip("-only selects among the other tests")
	}
	disk := faults.Disk{Kind: faults.Ext4, Size: 1 << 30}
	s := newSite(t, faults.Options{NameNodes: 1, DataNodes: 2, NameNodeDisk: disk, DataNodeDisk: disk, Encrypted: true})
	s.WaitUntil("encryption is required", func() bool { return admin.New(s.Client()).RequireEncryption(t.Context()) == nil })
	if _, failed := runCeph(t, s, "sse_s3", "not sse_kms and not sse-kms and not sse-c"); failed > 0 {
		t.Error("not all tests pass")
	}
}

func needCeph(t *testing.T) {
	if *s3TestsFlag == "" {
		t.Skip("'make suite NAME=s3-tests S3_TESTS=CHECKOUT' runs this")
	}
}

// hasOwnPython tells whether -python is given, which is done for a current boto3.
func hasOwnPython() bool { return *pythonFlag != flag.Lookup("python").DefValue }

// runCeph runs the tests that match an expression of markers and one of names, against a gateway with these flags.
func runCeph(t *testing.T, s *site, markers, only string, flags ...string) (passed, failed int) {
	checkout := *s3TestsFlag
	check(t, s.Client().MkdirAll(t.Context(), "/s3"))
	g := s.gateway("gateway", append(flags, "--s3-acls")...)
	config := "[DEFAULT]\nhost = 127.0.0.1\nport = " + g.s3 + "\nis_secure = False\nssl_verify = False\n[fixtures]\nbucket prefix = dfs-{random}-\n"
	for name, sections := range map[string][]string{"main": {"s3 main", "iam root"}, "alt": {"s3 alt", "iam alt root"}, "tenant": {"s3 tenant", "iam"}} {
		made, err := admin.New(s.Client()).AddKey(t.Context(), admin.Key{ID: name, Grants: []string{"buckets:/s3"}})
		check(t, err)
		for _, section := range sections {
			config += fmt.Sprintf("[%s]\ndisplay_name = %[2]s\nuser_id = %[2]s\nemail = %[2]s@dfs.invalid\ntenant = %[2]s\napi_name = us-east-1\naccess_key = %[2]s\nsecret_key = %s\n", section, name, made.Key)
		}
	}
	home := t.TempDir()
	check(t, os.WriteFile(filepath.Join(home, "config"), []byte(config), 0o600))
	pytest := exec.CommandContext(t.Context(), *pythonFlag, "-B", "-m", "pytest", "s3tests/functional/test_s3.py", "-p", "no:cacheprovider",
		"-q", "--tb=no", "-rA", "--show-capture=no", "--timeout=90", "-k", only, "-m", markers)
	pytest.Dir, pytest.Env = checkout, append(g.environment(home), "S3TEST_CONF="+filepath.Join(home, "config"), "COLUMNS=200")
	if hasOwnPython() {
		pytest.Env = append(pytest.Env, "BOTO_DISABLE_CRT=true") // the same signer, whichever awscrt is installed
	}
	printed, err := pytest.CombinedOutput() // it fails with any of its tests
	passed = len(regexp.MustCompile(`(?m)^PASSED `).FindAll(printed, -1))
	failures := regexp.MustCompile(`(?m)^(FAILED|ERROR) .*`).FindAllString(string(printed), -1)
	t.Logf("%d pass, %d fail:\n%s", passed, len(failures), strings.Join(failures, "\n"))
	if passed == 0 {
		t.Errorf("no test passes: %v\n%s", err, printed[max(0, len(printed)-2000):])
	}
	return passed, len(failures)
}
