package dfs

import "cmp"

// Bounds of the settings that a cluster stores.
const (
	MaxConfigValue  = 255 // bytes of a key or a value
	MaxConfigValues = 4096
)

// ConfigValue is the value of a setting: the cluster's, or that in the local configuration of a node.
type ConfigValue struct {
	Role, Node string // both "" for a value of the whole cluster
	Key, Value string // both "" in a row that only records that the node has reported its values
	Overridden bool   // the operator has said that this local value does not count
}

// Compare orders values by role, node and key.
func (v ConfigValue) Compare(other ConfigValue) int {
	return cmp.Or(cmp.Compare(v.Role, other.Role), cmp.Compare(v.Node, other.Node), cmp.Compare(v.Key, other.Key))
}
