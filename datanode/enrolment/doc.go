// Package enrolment is a DataNode's membership in a secured cluster: its own key, the
// certificate and the keys for access tokens that the leader gives it, and the check of each
// request with those.
//
// A DataNode enrols after each start, and again whenever the response to a heartbeat has
// another stamp: then an epoch has begun, or a secret has come or gone. Keys for access tokens
// are kept in memory only.
package enrolment
