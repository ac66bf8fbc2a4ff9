// Package admin manages a DFS-Go cluster, as 'dfs admin' does. It uses the connections, the timeout
// and the errors of a client.Client. Most calls need a key with the grant admin, or the cluster's secret.
//
//	c, err := client.New(client.Config{NameNodes: []string{"https://host1:8000"}, Credential: os.Getenv("DFS_KEY")})
//	...
//	defer c.Close()
//	status, err := admin.New(c).Status(ctx)
//
// # Where to start
//
//   - Check the cluster: [Client.Status], [Client.Nodes], [Client.Fsck].
//   - Give and take access: [Client.AddKey], [Client.Grant], [Client.Revoke], [Client.RemoveKey].
//   - Change settings: [Client.Config] and [Client.SetConfig].
//   - Add machines and disks: [Client.AddToken] and [Client.AddDisk].
//   - Take them out of service: [Client.StartMaintenance], [Client.DrainChecked], [Client.RemoveDisk].
//   - Back up the namespace: [Client.Backup].
//   - Finish an upgrade: [Client.Upgrade] and [Client.Finalize].
package admin
