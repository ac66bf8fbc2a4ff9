// Package enrolment is a DataNode's membership in a secured cluster: its own key, the
// certificate and the keys for access tokens that the leader gives it, and the check of each
// request with those.
//
// A DataNode enrols after each start. The leader's response has a stamp, an opaque version of the cluster's
// security settings, and so does the response to each heartbeat. When the stamp changes, the DataNode enrols
// again: a new epoch of token keys has begun, or a secret was added or removed. Keys for access tokens are kept
// in memory only.
package enrolment
