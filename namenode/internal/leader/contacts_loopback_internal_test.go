package leader

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestLoopback(t *testing.T) {
	for address, want := range map[string]bool{
		"http://localhost:8000": true, "http://LOCALHOST:8000": true, "http://127.0.0.1:1": true, "http://127.9.9.9:1": true, "http://[::1]:1": true,
		"127.0.0.1:7000": true, "localhost:7000": true, "[::1]:7000": true,
		"http://host1:8000": false, "http://10.0.0.1:8000": false, "host1:7000": false, "10.0.0.1:7000": false, "localhost.example:7000": false,
	} {
		if dfs.IsLoopback(address) != want {
			t.Errorf("%s: %t", address, !want)
		}
	}
}
