package client_test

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
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
)

// startCluster runs a cluster in this process, and returns where its NameNodes
// are. A program knows that from its configuration.
func startCluster() (nameNodes []string, stop func()) {
	dir, err := os.MkdirTemp("", "dfs-example-")
	if err != nil {
		log.Fatal(err)
	}
	cluster, err := inproc.Start(context.Background(), inproc.Config{Open: true, NameNodes: 1, DataNodes: 2, Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	return cluster.URLs(), func() {
		if err := errors.Join(cluster.Close(), os.RemoveAll(dir)); err != nil {
			log.Fatal(err)
		}
	}
}

func Example() {
	nameNodes, stop := startCluster()
	defer stop()
	ctx := context.Background()

	c, err := client.New(client.Config{NameNodes: nameNodes})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	// Store a file. Missing directories are made, and it appears when it is safe.
	text := strings.NewReader("The quick brown fox jumps over the lazy dog.")
	if _, err := c.Upload(ctx, "/texts/fox", text, client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	// Read a part of it.
	file, err := c.Open(ctx, "/texts/fox")
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	word := make([]byte, 5)
	if _, err := file.ReadAt(word, 4); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d bytes, with %q in them\n", file.Size(), word)

	// Errors can be asked about.
	_, err = c.Stat(ctx, "/texts/dog")
	fmt.Println(errors.Is(err, fs.ErrNotExist))

	// Output:
	// 44 bytes, with "quick" in them
	// true
}

func ExampleClient_Create() {
	nameNodes, stop := startCluster()
	defer stop()
	ctx := context.Background()
	c, err := client.New(client.Config{NameNodes: nameNodes})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	w, err := c.Create(ctx, "/numbers", client.UploadOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Abort() // unless all goes well
	for i := range 3 {
		if _, err := fmt.Fprintln(w, i); err != nil {
			log.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		log.Fatal(err)
	}

	if _, err := c.Download(ctx, "/numbers", os.Stdout, client.DownloadOptions{}); err != nil {
		log.Fatal(err)
	}

	// Output:
	// 0
	// 1
	// 2
}

func ExampleClient_FS() {
	nameNodes, stop := startCluster()
	defer stop()
	ctx := context.Background()
	c, err := client.New(client.Config{NameNodes: nameNodes})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	for _, name := range []string{"/site/index.html", "/site/css/main.css"} {
		if _, err := c.Upload(ctx, name, strings.NewReader(name), client.UploadOptions{}); err != nil {
			log.Fatal(err)
		}
	}

	err = fs.WalkDir(c.FS(ctx), "site", func(name string, entry fs.DirEntry, err error) error {
		fmt.Println(name)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	// Output:
	// site
	// site/css
	// site/css/main.css
	// site/index.html
}

// A file of any size can be read on and on, or from any place, with bounded
// memory.
func ExampleClient_Open() {
	c, err := client.New(client.Config{NameNodes: []string{"http://localhost:8000"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	disk, err := c.Open(context.Background(), "/images/disk.img")
	if err != nil {
		log.Fatal(err)
	}
	defer disk.Close()
	partition := io.NewSectionReader(disk, 1<<20, 64<<20)
	if _, err := io.Copy(os.Stdout, partition); err != nil {
		log.Fatal(err)
	}
}

// What an operator does is in a package of its own.
func Example_operator() {
	c, err := client.New(client.Config{NameNodes: []string{"http://localhost:8000"}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	report, err := admin.New(c).Fsck(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(report.Healthy)
}
