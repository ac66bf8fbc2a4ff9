package datanode

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"

	"github.com/dfs-go/dfs-go/internal/admission"
)

// A DataNode listens on port 9000, which is also MinIO's S3 port. So S3 clients come here by mistake, and are
// told where to go.

// isForS3 recognizes a signed request of S3, and MinIO's health checks.
func isForS3(r *http.Request) bool {
	query := r.URL.RawQuery
	return strings.HasPrefix(r.Header.Get("Authorization"), "AWS") || strings.HasPrefix(r.URL.Path, "/minio/") ||
		strings.Contains(query, "X-Amz-Signature=") || strings.Contains(query, "AWSAccessKeyId=")
}

// whereS3Is returns a sentence for those clients. The endpoint is Config.S3Endpoint.
func whereS3Is(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil || u.Port() == "" {
		return "S3 is served by the gateways, usually on port 9100"
	}
	return "S3 is on port " + u.Port() + " of this server"
}

// refusingS3 refuses S3 requests with an S3 error document, and a status that no SDK retries.
func refusingS3(endpoint string, next http.Handler) http.Handler {
	message := "This is the port of a DataNode of DFS-Go; " + whereS3Is(endpoint) + "."
	document := `<?xml version="1.0" encoding="UTF-8"?><Error><Code>IncorrectEndpoint</Code><Message>` + html.EscapeString(message) + "</Message></Error>"
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isForS3(r) {
			next.ServeHTTP(w, r)
			return
		}
		admission.TurnAway(w)
		w.Header().Set("Content-Type", "application/xml")
		w.Header().Set("Content-Length", fmt.Sprint(len(document)))
		w.Header().Set("X-Minio-Error-Code", "IncorrectEndpoint") // MinIO's clients read these after a HEAD
		w.Header().Set("X-Minio-Error-Desc", message)
		w.WriteHeader(http.StatusBadRequest)
		_, _ = fmt.Fprint(w, document) // there is nobody else to tell
		admission.Linger(w, r)
	})
}
