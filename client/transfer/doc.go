// Package transfer moves whole trees: to a cluster, from it, and within it. It compares both
// sides first and moves only what differs, so a transfer that was interrupted goes on when it is
// run again. Many files are under way at once, which lets small ones share their requests.
//
//	summary, err := transfer.UploadTree(ctx, c, "photos", "/backup/photos", transfer.Options{Preserve: true})
//
// The names of both trees are kept in memory meanwhile, some 200 bytes each.
//
//   - transfer.go: what can be asked for; run.go: comparing and carrying out
//   - local.go, remote.go: the two kinds of trees; notes.go: what is remembered for another try
package transfer
