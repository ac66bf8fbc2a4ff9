package peer

import (
	"strings"
	"testing"
)

// SeaweedFS GHSA-87fv: no daemon can be made to call the metadata service of a cloud. The
// transport's Control is only asked, so that a broken one does not make the test call it either.
func TestLinkLocalIsNotDialled(t *testing.T) {
	control := New(Config{RefuseLinkLocal: true}).transportConfig(nil).Control
	for address, refused := range map[string]bool{
		"169.254.169.254:80": true, "[::ffff:169.254.0.1]:80": true, "[fe80::1]:80": true, "[fd00:ec2::254]:80": true, "100.100.100.200:80": true,
		"127.0.0.1:80": false, "10.0.0.1:80": false,
	} {
		err := control("tcp", address, nil)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "-allow-link-local") {
			t.Errorf("%s: %v", address, err)
		}
	}
	if New(Config{}).transportConfig(nil).Control != nil {
		t.Error("addresses are refused although link-local ones are allowed")
	}
}
