// Package iam implements S3's access controls: policy documents, ACLs, and the other settings of a bucket. It parses
// them and matches one request against one of them. Package fsm/access combines the results with grants. A principal
// is the name of a user's key (dfs.KeyID).
//
//   - parse.go reads a policy, policy.go and condition.go match it, actions.go lists its actions
//   - keys.go: the condition keys, such as aws:SourceIp, and their values in a request
//   - variables.go: policy variables, and the claims of tokens
//   - context.go: the facts of a request besides who asks for what
//   - check.go: further checks for newly set policies
//   - acl.go: ACLs of buckets and objects
//   - bucket.go: all settings of a bucket; rules.go: the rules for notifications
//
// Conditions have three results: true, false and unknown. A value is unknown if the NameNode was not told it, and
// absent if the request is known not to have it. An unknown condition lets a Deny apply, and never an Allow.
//
// The Raft state machine calls this package, so it is deterministic. A text that it has once accepted must stay
// valid for ever, with the same meaning, because logs and snapshots hold the text.
package iam
