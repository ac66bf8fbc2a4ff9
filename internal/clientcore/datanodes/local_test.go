package datanodes

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestLocalByAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crew := batch.NewCrew()
		defer crew.Close()
		hosts := map[string]string{"here.example": "192.0.2.1", "there.example": "192.0.2.2"}
		l := LocalByAddress(crew)
		l.own = func() ([]net.Addr, error) {
			return []net.Addr{
				&net.IPNet{IP: net.ParseIP("192.0.2.1"), Mask: net.CIDRMask(24, 32)},
				&net.IPNet{IP: net.ParseIP("2001:db8::1"), Mask: net.CIDRMask(64, 128)},
			}, nil
		}
		l.resolve = func(_ context.Context, _, host string) ([]netip.Addr, error) {
			if hosts[host] == "" {
				return nil, errors.New("no such host")
			}
			return []netip.Addr{netip.MustParseAddr("::ffff:" + hosts[host])}, nil
		}
		expect := func(url string, atOnce, later bool) {
			t.Helper()
			first := l.Has(protocol.Target{URL: url})
			synctest.Wait()
			if second := l.Has(protocol.Target{URL: url}); first != atOnce || second != later {
				t.Errorf("%s: local is %t, and then %t", url, first, second)
			}
		}
		expect("http://192.0.2.1:9000", true, true)
		expect("https://[2001:db8::1]:9000", true, true)
		expect("http://127.0.0.2:9000", true, true)
		expect("http://192.0.2.2:9000", false, false)
		expect("http://here.example:9000", false, true)
		expect("http://there.example:9000", false, false)
		expect("http://unknown.example:9000", false, false)
		expect("://", false, false)
		hosts["here.example"] = "192.0.2.3"
		time.Sleep(addressAge)
		expect("http://here.example:9000", true, false)
	})
}
