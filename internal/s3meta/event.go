package s3meta

import (
	"net/textproto"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// EventMetadata returns the metadata for an object's event notification, from the attributes that ForEvent has kept.
// It spells the names as MinIO does: "content-type", but "X-Amz-Meta-Color".
func EventMetadata(key string, attributes dfs.Attributes) map[string]string {
	all := map[string]string{AttrType: ContentType(key, attributes)}
	for attribute, stored := range attributes.All() {
		if name, value, isUser := UserHeader(attribute, stored); isUser {
			all[textproto.CanonicalMIMEHeaderKey(name)] = value
		} else if header := Headers[attribute]; header != "" {
			all[strings.ToLower(header)] = stored
		}
	}
	return all
}
