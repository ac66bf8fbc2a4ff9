// Package security serves the requests that change who may do what, and runs the leader's background work
// for that. A change is acknowledged once the daemons that can be reached know it.
//
// "The secret" is the cluster's root credential, which is kept in a secret file and named by its fingerprint. Each
// secret has its own CA. A key is a user's account. The state stores the secret of each key sealed (encrypted) under
// the cluster's secret, and a key is "lost" if that secret is gone. A server is a 'dfs server' process.
//
// A NameNode "believes" the secrets in its file that were not dropped. The keyring (api.Keyring) has those secrets
// and the policy, which is the security part of the replicated state. A federated user signs in at an identity
// provider, and has a key without a usable string. Access tokens let clients reach chunks, and expire by epochs.
//
//   - security.go: what the handlers need, their routes, and the leader's task
//   - keys.go: the keys of users; warnings.go: grants that cannot apply
//   - credentials.go, temporary.go: imported and temporary S3 credentials; signers.go: their secrets, for gateways
//   - providers.go, login.go: OpenID Connect; archived.go: exporting and restoring keys
//   - nodes.go: the enrolment of DataNodes; tokens.go: the tokens with which servers join
//   - secrets.go: the steps of a manual rotation, and the switch from an open to a secured cluster
//   - rotation.go: the whole rotation on servers; servers.go: what they report, and are sent
//   - spread.go: waiting until the other daemons know a change
package security
