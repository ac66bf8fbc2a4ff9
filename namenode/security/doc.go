// Package security answers the calls that change who may do what, and does what a leader
// has to do for that. A change is answered when the daemons that can be reached know it.
//
//   - security.go: what the handlers need, their routes, and the leader's duty
//   - keys.go: the keys of users; warnings.go: grants that cannot apply
//   - nodes.go: the enrolment of DataNodes
//   - secrets.go: rotation, and the step from open to secured
//   - spread.go: waiting until the other daemons know a change
package security
