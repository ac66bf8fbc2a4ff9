package s3

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has what clients of MinIO expect beyond S3; listen.go has their stream of events.

// keyPrefix returns a prefix of keys without its leading slashes, if Config.TrimLeadingSlash is set.
func (p *Protocol) keyPrefix(given string) string {
	if p.config.TrimLeadingSlash {
		return strings.TrimLeft(given, "/")
	}
	return given
}

// objectKey trims a key as keyPrefix does. A key of only slashes stays as it is: an empty key would name the bucket.
func (p *Protocol) objectKey(given string) string { return cmp.Or(p.keyPrefix(given), given) }

// marker returns the key after which a listing begins. It trims the given marker as objectKey does, with one
// exception. A listing without a prefix also shows keys that were stored with a leading slash. If the bucket has such
// keys, the marker may be one of them, and trimming it would skip keys. The function hasAny tells whether a listing
// has any entry.
func (p *Protocol) marker(l listing, given string, hasAny func(listing) (bool, error)) (string, error) {
	trimmed := p.objectKey(given)
	if trimmed == given || l.prefix != "" {
		return trimmed, nil
	}
	found, err := hasAny(listing{prefix: "/", limit: 1})
	if found || dfs.CodeOf(err) == dfs.Forbidden { // leave a rejection to the listing that the caller wants
		return given, nil
	}
	return trimmed, err
}

// isHealthProbe recognizes MinIO's paths, which load balancers and 'mc ready' ask for. A signed
// request is for an object of a bucket with that name.
func (c *request) isHealthProbe() bool {
	if c.bucket.name != "minio" || c.hostStyle || c.header.Get("Authorization") != "" || signature.IsPresigned(c.query) {
		return false
	}
	reads := c.Request.Method == http.MethodGet || c.Request.Method == http.MethodHead
	return reads && slices.Contains([]string{"health/live", "health/ready", "health/cluster", "health/cluster/read"}, c.key)
}

func (c *request) serveHealth() error {
	c.Operation = "Health"
	if c.query.Get("maintenance") == "true" {
		return s3err.NotImplemented("Asking here whether a server may be stopped")
	}
	if c.key != "health/live" && !c.protocol.gateway.Ready() {
		c.WriteHeader(http.StatusServiceUnavailable)
	}
	return nil
}

// adminJobs maps the routes of MinIO's admin API to the commands of DFS-Go that do the same job. The first entry
// applies that has one of its space-separated words in the name of the route.
var adminJobs = []struct{ words, command string }{
	{"iam", "dfs admin key import"},
	{"service-account service-accounts access-key access-keys", "dfs admin key import, or dfs admin credential"},
	{"policy policies", "dfs admin key policy, or dfs admin grant"},
	{"set-user-status", "dfs admin key disable, or dfs admin key enable"},
	{"add-user", "dfs admin key new, or dfs admin key import"},
	{"remove-user", "dfs admin key rm"},
	{"user users accountinfo", "dfs admin key ls"},
	{"group groups idp", "dfs admin oidc"},
	{"quota", "dfs quota"},
	{"config", "dfs admin config, or dfs admin webhook"},
	{"heal", "dfs fsck, or dfs admin scrub"},
	{"pools rebalance", "dfs admin server"},
	{"service update", "systemctl, and dfs admin reboot-check"},
	{"trace", "dfs admin log-level"},
	{"log", "dfs admin events"},
	{"replication remote tier", "dfs offsite"},
	{"kms", "dfs admin encryption"},
	{"speedtest", "dfs bench"},
	{"healthinfo inspect profile profiling", "dfs debug bundle"},
	{"info storageinfo datausageinfo metrics top", "dfs status, or dfs top"},
}

// adminCommand returns our command for a key that is a route of MinIO's admin API, or "".
func adminCommand(key string) string {
	if strings.HasPrefix(key, "kms/v1/") { // these routes have a prefix of their own
		key = "admin/v3/kms"
	}
	parts := strings.SplitN(key, "/", 3)
	if len(parts) < 3 || parts[0] != "admin" || !slices.Contains([]string{"v2", "v3", "v4"}, parts[1]) {
		return ""
	}
	name := "-" + strings.ReplaceAll(parts[2], "/", "-") + "-" // every word between dashes, to match whole words
	for _, job := range adminJobs {
		for word := range strings.FieldsSeq(job.words) {
			if strings.Contains(name, "-"+word+"-") {
				return job.command
			}
		}
	}
	return ""
}

// isMinIOAdmin recognizes a request of 'mc admin' and its libraries. If such a request were taken for a request
// for an object in a bucket named minio, it could succeed without doing its job.
func (c *request) isMinIOAdmin() bool {
	if c.bucket.name != "minio" || c.hostStyle {
		return false
	}
	return adminCommand(c.key) != "" || strings.Contains(c.Request.UserAgent(), "madmin-go")
}

func (c *request) refuseMinIOAdmin() error {
	c.Operation = "MinIOAdmin"
	command := cmp.Or(adminCommand(c.key), "dfs admin")
	return s3err.New(http.StatusNotImplemented, "NotImplemented", "This is DFS-Go, which does not serve 'mc admin'. Use "+command+"; see docs/migrate.md")
}
