package example

import (
	"context"
	"errors"
	"os"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
)

// Cluster starts an empty, secured cluster of three DataNodes in this process.
// It returns the URLs of its NameNodes, and a credential with all rights. An example has no
// testing.T, so errors go to fatal, which must not return.
func Cluster(fatal func(...any)) (nameNodes []string, credential string, stop func()) {
	dir, err := os.MkdirTemp("", "dfs-example-")
	if err != nil {
		fatal(err)
	}
	cluster, err := inproc.Start(context.Background(), inproc.Config{NameNodes: 1, DataNodes: 3, Dir: dir})
	if err != nil {
		fatal(err)
	}
	stop = func() {
		if err := errors.Join(cluster.Close(), os.RemoveAll(dir)); err != nil {
			fatal(err)
		}
	}
	return cluster.URLs(), cluster.Credential(), stop
}

// Client starts a Cluster, and returns a client of it. Calling stop ends both.
func Client(fatal func(...any)) (c *client.Client, stop func()) {
	nameNodes, credential, stopCluster := Cluster(fatal)
	c, err := client.New(client.Config{NameNodes: nameNodes, Credential: credential})
	if err != nil {
		fatal(err)
	}
	return c, func() {
		c.Close()
		stopCluster()
	}
}
