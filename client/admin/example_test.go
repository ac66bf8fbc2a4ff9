package admin_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/example"
)

// This makes a key for a user, connects with it, and removes it again.
func Example() {
	nameNodes, adminKey, stop := example.Cluster(log.Fatal)
	defer stop()
	ctx := context.Background()
	c, err := client.New(client.Config{NameNodes: nameNodes, Credential: adminKey})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	operator := admin.New(c)

	created, err := operator.AddKey(ctx, admin.Key{ID: "alice", Grants: []string{"write:/home/alice"}})
	if err != nil {
		log.Fatal(err)
	}

	alice, err := client.New(client.Config{NameNodes: nameNodes, Credential: created.Key})
	if err != nil {
		log.Fatal(err)
	}
	defer alice.Close()
	fmt.Println("in her directory:", alice.Mkdir(ctx, "/home/alice/notes"))

	// With true, the chunk access tokens that she holds end at once, too.
	if _, err := operator.RemoveKey(ctx, "alice", true); err != nil {
		log.Fatal(err)
	}
	err = alice.Mkdir(ctx, "/home/alice/more")
	fmt.Println("refused afterwards:", errors.Is(err, fs.ErrPermission))

	// Output:
	// in her directory: <nil>
	// refused afterwards: true
}

// Status returns what 'dfs status' prints. Package health describes it.
func ExampleClient_Status() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()

	status, err := admin.New(c).Status(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, node := range status.DataNodes {
		fmt.Println(node.ID, node.State)
	}

	// Output:
	// dn1 up
	// dn2 up
	// dn3 up
}

func ExampleClient_Fsck() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if _, err := c.Upload(ctx, "/hello", strings.NewReader("hello"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	report, err := admin.New(c).Fsck(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("files: %d, missing chunks: %d\n", report.Files, report.Missing)

	// Output: files: 1, missing chunks: 0
}

func ExampleClient_SetConfig() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()

	config, err := admin.New(c).SetConfig(ctx, "trash-expiry", "30d", false)
	if err != nil {
		log.Fatal(err)
	}
	for _, setting := range config.Settings {
		if setting.Key == "trash-expiry" {
			fmt.Println(setting.Value, "instead of", setting.Default)
		}
	}

	// Output: 30d instead of 1d
}

// A backup has the namespace, the keys and the settings, but no file data.
func ExampleClient_Backup() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	file, err := os.CreateTemp("", "*.dfsbackup")
	if err != nil {
		log.Fatal(err)
	}
	defer os.Remove(file.Name()) // A real program keeps it.

	var size int64
	err = admin.New(c).Backup(ctx, "", func(backup io.Reader) (err error) {
		size, err = io.Copy(file, backup)
		return err
	})
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		log.Fatal(err)
	}
	fmt.Println("written:", size > 0)

	// Output: written: true
}
