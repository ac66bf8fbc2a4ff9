// Package server is 'dfs server': all roles of one machine in one process.
//
// Start reading at Run in run.go. flags.go has its Config; nextstart.go stores flags for one start.
//
//   - Set-up, which ends with a record and a plan: setup.go (who the server is), plan.go (the settings
//     of its roles), disks.go (its data directories), seed.go (what only a new cluster gets), check.go
//     (all that without a start).
//   - While it runs: server.go (the roles, and the rounds), voter.go (its NameNode; rejoin.go has its return), place.go (name,
//     address, reinstall and removal), front.go (certificates and proxies), address.go (what all servers share), welcome.go (the end of a first start).
//   - Tasks that own their state: secret.go, access.go (the certificate and the env file), relay.go (its port without a NameNode),
//     config.go (the settings of the cluster), report.go (what its heartbeats say).
package server
