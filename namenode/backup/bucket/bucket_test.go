package bucket

import (
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
)

// useStore points the settings of AWS at a mock, and away from all that the machine has.
func useStore(t *testing.T, store http.HandlerFunc) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	server := httptest.NewServer(store)
	t.Cleanup(server.Close)
	t.Setenv("AWS_ENDPOINT_URL", server.URL)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
}

func TestUploadsHaveTheChecksumThatObjectLockDemands(t *testing.T) {
	var stored, puts atomic.Int64
	useStore(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		switch sum := md5.Sum(body); {
		case r.URL.Query().Has("uploads"):
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case r.Method != http.MethodPut:
			fmt.Fprint(w, "<CompleteMultipartUploadResult/>")
		case err != nil || r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]):
			http.Error(w, "<Error><Code>InvalidRequest</Code></Error>", http.StatusBadRequest)
		default:
			stored.Add(int64(len(body)))
			puts.Add(1)
			w.Header().Set("ETag", `"1"`)
		}
	})
	t.Setenv("AWS_ACCESS_KEY_ID", "name")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	b, err := Open(t.Context(), "s3://locked/dfs")
	if err != nil {
		t.Fatal(err)
	}
	for size, parts := range map[int64]int64{1000: 1, partBytes + 1000: 2} {
		err := b.upload(t.Context(), "backup", func(w io.Writer) error {
			_, err := w.Write(make([]byte, size))
			return err
		})
		if got, count := stored.Swap(0), puts.Swap(0); err != nil || got != size || count != parts {
			t.Errorf("%d bytes: %d were stored by %d requests, %v", size, got, count, err)
		}
	}
}

func TestMetadataServiceIsAskedOnlyWhenAllowed(t *testing.T) {
	useStore(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<ListBucketResult/>") })
	var asked atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		if strings.HasSuffix(r.URL.Path, "/role") {
			fmt.Fprint(w, `{"Code":"Success","AccessKeyId":"name","SecretAccessKey":"secret","Token":"t","Expiration":"2199-01-01T00:00:00Z"}`)
		} else {
			fmt.Fprint(w, "role") // the token, and the list of roles
		}
	}))
	defer service.Close()
	for _, allowed := range []bool{false, true} {
		// The environment keeps the service disabled; only this client, bound to the mock, has it.
		b, err := Options{AllowLinkLocal: allowed}.open(t.Context(), "s3://safe", config.WithEC2IMDSEndpoint(service.URL), config.WithEC2IMDSClientEnableState(imds.ClientEnabled))
		if err != nil {
			t.Fatal(err)
		}
		_, err = b.List(t.Context(), "")
		if (asked.Load() > 0) != allowed || (err == nil) != allowed || err != nil && !strings.Contains(err.Error(), "-allow-link-local") {
			t.Errorf("allowed = %t: %d requests to the service, %v", allowed, asked.Load(), err)
		}
	}
}
