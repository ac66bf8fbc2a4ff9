package transfer_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing/fstest"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/test/testbed/example"
)

// localTree makes a temporary directory with these files. Each has its name as its content.
func localTree(names ...string) string {
	dir, err := os.MkdirTemp("", "dfs-example-")
	if err != nil {
		log.Fatal(err)
	}
	files := make(fstest.MapFS)
	for _, name := range names {
		files[name] = &fstest.MapFile{Data: []byte(name)}
	}
	if err := os.CopyFS(dir, files); err != nil {
		log.Fatal(err)
	}
	return dir
}

// This keeps a mirror of a local directory, as 'dfs sync --delete' does.
func ExampleUploadTree() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	photos := localTree("beach.jpg", "2030/cat.jpg", "2030/thumbs.tmp")
	defer os.RemoveAll(photos)

	mirror := transfer.Options{
		Existing: transfer.Overwrite,
		Preserve: true,
		Delete:   true,
		Exclude:  []string{"*.tmp"},
	}
	summary, err := transfer.UploadTree(ctx, c, photos, "/backup/photos", mirror)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("first run: %d copied\n", summary.Copied)

	if err := os.Remove(filepath.Join(photos, "beach.jpg")); err != nil {
		log.Fatal(err)
	}
	summary, err = transfer.UploadTree(ctx, c, photos, "/backup/photos", mirror)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("second run: %d copied, %d moved to the trash\n", summary.Copied, summary.Deleted)

	// Output:
	// first run: 2 copied
	// second run: 0 copied, 1 moved to the trash
}

func ExampleDownloadTree() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if _, err := c.Upload(ctx, "/reports/2030/may.txt", strings.NewReader("sold out"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}
	local := localTree()
	defer os.RemoveAll(local)

	if _, err := transfer.DownloadTree(ctx, c, "/reports", local, transfer.Options{}); err != nil {
		log.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(local, "2030", "may.txt"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(text))

	// Output: sold out
}

// This checks a copy by its content, as 'dfs check' does.
func ExampleCompare() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	local := localTree("a", "b")
	defer os.RemoveAll(local)
	if _, err := c.Upload(ctx, "/copy/a", strings.NewReader("a"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	original := transfer.Location{Path: local}
	copied := transfer.Location{Path: "/copy", Remote: true}
	result, err := transfer.Compare(ctx, c, original, copied, transfer.CompareOptions{
		Report: func(step transfer.Step) { fmt.Println(step.Action, step.Path) },
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("equal:", result.Equal())

	// Output:
	// missing /copy/b
	// equal: false
}
