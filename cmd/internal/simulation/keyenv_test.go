package simulation

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestCommandsFindS3JustAfterATransfer(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.run("bucket", "create", "photos")
		w.run("upload", "keyenv_test.go", "/s3/photos/cat.jpg")
		for range 6 {
			w.run("admin", "transfer")
			if env := w.run("admin", "key", "show", "admin", "--env"); !strings.Contains(env, "AWS_ENDPOINT_URL=") {
				t.Fatal("the variables lack the endpoint")
			}
			w.run("admin", "transfer")
			if link := w.run("bucket", "presign", "photos/cat.jpg", "--key", "admin"); !strings.HasPrefix(link, "https://") {
				t.Fatalf("the link is %q", link)
			}
		}
	})
}
