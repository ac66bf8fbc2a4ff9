// Package serverdir is the directory of 'dfs server':
//
//	server.json   who this server is, and the flags that it remembers; written last at the first start
//	secret        of the cluster, unless --secret-file names another file
//	secret-history  every secret that a rotation has added or removed, for older backups
//	meta/, data/  of the NameNode and the DataNode, as for separate daemons
//	backups/      of the namespace, unless backup-dir names another place
//	audit.log     of the NameNode; meta/audit.log is a link to it
//	members       base URLs of the NameNodes
//	env           variables for a shell
//	join-token    on the first server
//	ca.pem        the CA of the cluster
//	gateway.pem   certificate and key of the gateway
//	chain-end     after a rotation: the first CA, to which the chain of that certificate leads
//
// The last six are derived, and are written again when they are missing or outdated, except for the token.
//
// dir.go claims a directory, user.go refuses the wrong user, backups.go bounds backups/, audit.go keeps the audit log,
// record.go is server.json, secrets.go follows rotations, and files.go writes the rest.
package serverdir
