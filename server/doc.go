// Package server is 'dfs server': all roles of one machine in one process.
//
// Terms:
//
//   - The record is server.json (serverdir.Record): the IDs of the server, and the flags that it remembers.
//   - The plan (serverPlan) is the configuration of its roles: NameNode, DataNode and gateway.
//   - A round is one pass of the main loop, which asks the leader for the Raft group and acts on the response.
//   - A founder is a server that creates its cluster, with --init or --peers.
//   - A voter is a server whose NameNode is in the Raft group. On other servers, a relay serves the NameNode's port.
//   - A meta-dir is the directory of a NameNode. A store is the content of one data directory (package chunkstore).
//   - A server is welcomed (Record.Welcomed) once its first start is complete.
//   - Shared addresses are those of the setting address: names or IP addresses under which users reach any server.
//   - Requests under entry.ByItself are marked as made by the cluster itself, and not by an operator.
//
// Start reading at Run in run.go. flags.go has its Config; nextstart.go stores flags for one start.
//
//   - Set-up, which ends with a record and a plan: setup.go (who the server is), plan.go (the settings
//     of its roles), disks.go (its data directories), seed.go (what only a new cluster gets), check.go
//     (all that without a start).
//   - While it runs: server.go (the roles, and the rounds), voter.go (its NameNode; rejoin.go has its return),
//     place.go (name, address, reinstall and removal), front.go (certificates and proxies), address.go (the shared
//     addresses), welcome.go (the end of a first start).
//   - Tasks that own their state: secret.go, access.go (the certificate and the env file), relay.go (its port without
//     a NameNode), config.go (the settings of the cluster), report.go (what its heartbeats say).
package server
