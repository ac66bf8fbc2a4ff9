//go:build linux

package mount_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
)

func TestAWrittenFileSharesTheChunksOfAnUpload(t *testing.T) {
	b, content := newBed(t, 1), random(9<<20)
	_, err := b.Operator.SetPolicy(t.Context(), "/", client.PolicyChange{Set: map[string]string{client.SettingDedup: "on"}})
	must(t, err, writeFile(b.mount("/")+"/written", content))
	result, err := b.Operator.Upload(t.Context(), "/uploaded", strings.NewReader(content), client.UploadOptions{})
	if must(t, err); result.Sent != 0 {
		t.Errorf("%d bytes were sent again", result.Sent)
	}
	b.stored("/uploaded", content)
}
