// Package datanodes has the one record by which all planners know a DataNode: its row in the
// replicated state, what only the leader knows of it, and its usable space. Package duties fills it in.
package datanodes
