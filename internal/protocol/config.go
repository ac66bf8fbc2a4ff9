package protocol

import "github.com/dfs-go/dfs-go/health"

// ConfigReply answers GET and POST /cluster/config.
type ConfigReply struct {
	Settings []health.Setting `json:"settings"`
	// Unheard are the NameNodes whose local values are unknown, because they have never
	// reported them. Nothing expires until they do, or are removed.
	Unheard []string `json:"unheard,omitempty"`
}

// ConfigRequest is the body of POST /cluster/config.
type ConfigRequest struct {
	Key           string `json:"key"`
	Value         string `json:"value,omitempty"`
	Unset         bool   `json:"unset,omitempty"`
	OverrideFiles bool   `json:"override_files,omitempty"`
}
