package s3client

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/network"
)

// CheckReady asks the gateway at an address whether it serves S3. It uses plain HTTP, no key and no proxy.
func CheckReady(ctx context.Context, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/minio/health/ready", nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: network.DialFunc(network.FromContext(ctx), new(net.Dialer))}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("S3 does not respond at %s: %s", address, err)
	}
	defer response.Body.Close() // only the status counts
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("S3 at %s is not ready (%s); see 'dfs status'", address, response.Status)
	}
	return nil
}
