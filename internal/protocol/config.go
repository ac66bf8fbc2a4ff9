package protocol

import "github.com/dfs-go/dfs-go/health"

// ConfigReply answers GET and POST /cluster/config.
type ConfigReply struct {
	Settings []health.Setting `json:"settings"`
	// Unheard are the NameNodes that have never reported the settings in their config files. Nothing expires from the
	// trash until they report, or are removed.
	Unheard []string `json:"unheard,omitempty"`
}

// ConfigRequest is the body of POST /cluster/config.
type ConfigRequest struct {
	Key           string `json:"key"`
	Value         string `json:"value,omitempty"`
	Unset         bool   `json:"unset,omitempty"`          // remove the cluster's value instead
	OverrideFiles bool   `json:"override_files,omitempty"` // Value wins over the present values in config files
}
