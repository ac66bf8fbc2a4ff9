// Package dashboard is the page that every NameNode serves at "/": how the cluster is, and its
// files, buckets, keys and policies. Like a gateway it is a client that judges nobody: each call is made with
// the key of the viewer, and never with the rights of the NameNode that it runs in. See
// docs/dashboard.md and decision 0032.
//
//   - dashboard.go: the table of routes, and the way of one request
//   - viewer.go: who may ask, from which origin, and the client that acts for them
//   - signin.go: the steps of a sign-in at a provider, and temporary credentials
//   - live.go: the session, and the stream of server-sent events
//   - files.go, buckets.go, objects.go, storage.go, keys.go: calls of the library as JSON
//   - servers.go, tokens.go, settings.go: what an administrator does to machines and to the cluster
//   - checks.go: what the page may offer to a key
//   - transfer.go, objecttransfer.go, archive.go: uploads and downloads of files, objects and selections
//   - downloadtokens.go: the link of a download, and its result
//   - static/: the page itself, as browsers take it; app.js is where it begins
package dashboard
