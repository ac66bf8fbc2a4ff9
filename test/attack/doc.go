// Package attack lets strangers attack a cluster of real processes while honest
// clients use it, and holds that nobody's slowness, size or mistake stops anybody
// else. It also makes up requests and Raft messages without end and looks
// whether anything of the cluster breaks. See docs/dev/testing.md.
//
// It runs with 'make suite NAME=attack', and is skipped otherwise.
// Start reading at field.suffer, which is what happens in each attack, and at the
// tables of attacks in slow_test.go, bytes_test.go, state_test.go, crowd_test.go
// and raft_test.go.
package attack
