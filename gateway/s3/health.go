package s3

import (
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
)

// isHealthProbe recognizes MinIO's paths, which load balancers and 'mc ready' ask for. A signed
// request is for an object of a bucket with that name.
func (c *call) isHealthProbe() bool {
	if c.bucket.name != "minio" || c.hostStyle || c.header.Get("Authorization") != "" || signature.IsPresigned(c.query) {
		return false
	}
	reads := c.Request.Method == http.MethodGet || c.Request.Method == http.MethodHead
	return reads && slices.Contains([]string{"health/live", "health/ready", "health/cluster", "health/cluster/read"}, c.key)
}

func (c *call) serveHealth() error {
	c.Operation = "Health"
	if c.query.Get("maintenance") == "true" {
		return s3err.NotImplemented("Asking here whether a server may be stopped")
	}
	if c.key != "health/live" && !c.face.gate.Ready() {
		c.WriteHeader(http.StatusServiceUnavailable)
	}
	return nil
}
