// Package client is the Go library of the distributed file system: it finds
// the leader among the NameNodes, goes on when it dies, and moves the bytes of
// files to and from the DataNodes.
//
//	c, err := client.New(client.Config{NameNodes: []string{"http://localhost:8000"}})
//	...
//	defer c.Close()
//	_, err = c.Upload(ctx, "/backup/db.tar", source, client.UploadOptions{})
//	...
//	file, err := c.Open(ctx, "/backup/db.tar")
//	...
//	defer file.Close()
//	_, err = io.Copy(os.Stdout, file)
//
// Paths are like /backup/db.tar; the leading slash may be missing. Client.Create
// takes what is written, Client.FS is for all that reads an fs.FS, and package
// admin for those who run the cluster. Client.UploadMany and Client.DownloadMany are the
// fast way for many files, and package transfer moves and syncs whole trees.
//
// Metadata calls last at most Config.Timeout each, retries included. Transfers
// last as long as they make progress; end their context to stop them. Errors
// have a Code and a sentence, and work with errors.Is: also with fs.ErrNotExist,
// fs.ErrExist, fs.ErrPermission and fs.ErrInvalid.
//
// An upload that returned without error is durable on the minimum of replicas
// and in the log of a majority; one that failed left nothing visible. Nobody
// reads a byte that was not verified against the checksum in the namespace.
//
// Start reading at client.go, which puts together the machinery in the folder
// internal: upload and download move the bytes, namenodes and datanodes make the
// calls, and localfile is the local end. Here, upload.go, download.go and file.go
// lead to those, and many.go keeps the batches of small files full. namespace.go,
// changes.go, compose.go, links.go, snapshots.go, trash.go, leases.go and watch.go
// are the namespace; draft.go edits a file at any offset.
//
// Lock order: File.mu, File.using (Close cancels the readers before it takes it), and then, in the
// internal packages, version.refreshing and version.mu. The first three are held while waiting for
// the cluster or the caller's writer. stock.mu comes before the lock of batch.Workers. lanes.mu,
// Record.mu, reports.mu, sightings.mu and blockCache.mu are leaf locks.
package client
