// Package security answers the calls that change who may do what, and does what a leader
// has to do for that. A change is answered when the daemons that can be reached know it.
//
//   - security.go: what the handlers need, their routes, and the leader's task
//   - keys.go: the keys of users; warnings.go: grants that cannot apply
//   - nodes.go: the enrolment of DataNodes
//   - secrets.go: the steps of a manual rotation, and that from open to secured
//   - rotation.go: the whole rotation on servers; servers.go: what they report, and are sent
//   - spread.go: waiting until the other daemons know a change
package security
