package admission

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// TestUnsentAnswersAreBounded: the kernel takes little for a caller who does not read. By
// itself it takes megabytes.
func TestUnsentAnswersAreBounded(t *testing.T) {
	for name, inner := range map[string]net.Listener{
		"plain": port.Listen(t),
		"TLS":   tls.NewListener(port.Listen(t), new(tls.Config)),
	} {
		t.Run(name, func(t *testing.T) {
			port.Dial(t, inner.Addr().String()) // a caller who does not read
			accepted, err := NewConnections(1).Listen(inner).Accept()
			if err != nil {
				t.Fatal(err)
			}
			conn := withoutTLS(accepted)
			defer conn.Close()
			if err := conn.SetWriteDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
				t.Fatal(err)
			}
			// The caller's own buffer takes some of it.
			if n, err := conn.Write(make([]byte, 16*mib)); !errors.Is(err, os.ErrDeadlineExceeded) || n > mib {
				t.Errorf("the kernel took %d bytes that nobody reads: %v", n, err)
			}
		})
	}
}
