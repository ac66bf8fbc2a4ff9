// Package dashboard is the page that every NameNode serves at "/": the state of the cluster, and its
// files, buckets, keys and policies. The "viewer" is the person at the browser. Like a gateway, the dashboard
// is a client that makes no access decisions itself: it sends each request with the viewer's key, and never
// with the rights of the NameNode that it runs in. See docs/dashboard.md and decision 0032.
//
// A handler takes a *request, named c, reads its parameters from the query, and returns what is sent as JSON.
// c.path() is the parameter "path". So that the page offers only actions that will work, a handler tries them in
// a dry run, c.checks(). Its method pass says whether an action is allowed, and its method failure returns any
// outage that happened meanwhile. refused(err) means that the viewer may not see something, or that it does not
// exist.
//
//   - dashboard.go: the table of routes, and the way of one request
//   - viewer.go: who may ask, from which origin, and the client that acts for them
//   - signin.go: the steps of a sign-in at a provider, and temporary credentials
//   - live.go: the session, and the stream of server-sent events
//   - files.go, buckets.go, objects.go, storage.go, keys.go: calls of the library as JSON
//   - servers.go, tokens.go, settings.go: what an administrator does to machines and to the cluster
//   - trash.go, undelete.go, snapshots.go: the recovery of deleted and changed data
//   - usage.go, protection.go: used space and quotas, and directories that lack snapshots or a copy
//   - s3access.go: the S3 endpoint, presigned links, and keys for applications
//   - checks.go: which actions the page may offer to a key
//   - transfer.go, objecttransfer.go, archive.go: uploads and downloads of files, objects and selections
//   - downloadtokens.go: the link of a download, and its result
//   - static/: the page itself, as browsers take it; app.js is where it begins
package dashboard
