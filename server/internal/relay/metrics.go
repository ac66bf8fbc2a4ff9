package relay

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// clusterGauges are the prefixes of the metrics that describe the cluster. Those about the
// leader's own process are not passed on: they would count once for each server that is scraped.
var clusterGauges = []string{
	"dfs_cluster_", "dfs_offsite_", "dfs_bucket_",
	"dfs_namenode_leads", "dfs_namenode_has_leader", "dfs_namenode_chunks", "dfs_namenode_datanodes", "dfs_namenode_state_",
}

// askForText asks for metrics in the format that keepClusterGauges reads.
func askForText(h http.Header) {
	h.Del("Accept")
	h.Del("Accept-Encoding")
}

// keepClusterGauges removes all metrics but clusterGauges from a response in the Prometheus text format.
func keepClusterGauges(response *http.Response) error {
	text, err := io.ReadAll(io.LimitReader(response.Body, protocol.Metrics.ResponseLimit.Bytes))
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return err
	}
	var kept bytes.Buffer
	for line := range strings.Lines(string(text)) {
		name := strings.TrimPrefix(strings.TrimPrefix(line, "# HELP "), "# TYPE ")
		if slices.ContainsFunc(clusterGauges, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			kept.WriteString(line)
		}
	}
	response.Body = io.NopCloser(&kept)
	response.ContentLength = int64(kept.Len())
	response.Header.Set("Content-Length", strconv.Itoa(kept.Len()))
	return nil
}
