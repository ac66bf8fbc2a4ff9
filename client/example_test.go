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
	"github.com/dfs-go/dfs-go/test/testbed/example"
)

func Example() {
	// A program takes these two from its configuration, such as DFS_NAMENODES and DFS_KEY.
	nameNodes, key, stop := example.Cluster(log.Fatal)
	defer stop()
	ctx := context.Background()

	c, err := client.New(client.Config{NameNodes: nameNodes, Credential: key})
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
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()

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
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	for _, name := range []string{"/site/index.html", "/site/css/main.css"} {
		if _, err := c.Upload(ctx, name, strings.NewReader(name), client.UploadOptions{}); err != nil {
			log.Fatal(err)
		}
	}

	err := fs.WalkDir(c.FS(ctx), "site", func(name string, entry fs.DirEntry, err error) error {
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

// An open file is an io.ReadSeeker and an io.ReaderAt, and needs bounded memory at any size.
func ExampleClient_Open() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if _, err := c.Upload(ctx, "/alphabet", strings.NewReader("abcdefghij"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	file, err := c.Open(ctx, "/alphabet")
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	if _, err := io.Copy(os.Stdout, io.NewSectionReader(file, 2, 3)); err != nil {
		log.Fatal(err)
	}

	// Output: cde
}

// Upload replaces a file only if it is asked to. With a condition, it replaces only the version that the caller has seen.
func ExampleClient_Upload() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if _, err := c.Upload(ctx, "/counter", strings.NewReader("1"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	_, err := c.Upload(ctx, "/counter", strings.NewReader("2"), client.UploadOptions{})
	fmt.Println("without Overwrite:", client.CodeOf(err))

	seen, err := c.Stat(ctx, "/counter")
	if err != nil {
		log.Fatal(err)
	}
	ifUnchanged := client.UploadOptions{Overwrite: true, If: client.Condition{Version: seen.Version}}
	_, err = c.Upload(ctx, "/counter", strings.NewReader("2"), ifUnchanged)
	fmt.Println("first writer:", err)
	_, err = c.Upload(ctx, "/counter", strings.NewReader("3"), ifUnchanged)
	fmt.Println("second writer:", client.CodeOf(err))

	// Output:
	// without Overwrite: exists
	// first writer: <nil>
	// second writer: conflict
}

func ExampleClient_List() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	for _, name := range []string{"/logs/monday", "/logs/old/sunday"} {
		if _, err := c.Upload(ctx, name, strings.NewReader("started\n"), client.UploadOptions{}); err != nil {
			log.Fatal(err)
		}
	}

	for entry, err := range c.List(ctx, "/logs") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(entry.Path, entry.Type)
	}

	// Output:
	// /logs/monday file
	// /logs/old directory
}

// Delete moves a file to the trash, from which Restore brings it back.
func ExampleClient_Delete() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if _, err := c.Upload(ctx, "/plan", strings.NewReader("the plan"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	if err := c.Delete(ctx, "/plan", client.DeleteOptions{}); err != nil {
		log.Fatal(err)
	}
	for item, err := range c.Trash(ctx, "/", false) {
		if err != nil {
			log.Fatal(err)
		}
		if err := c.Restore(ctx, item.ID, item.Path); err != nil {
			log.Fatal(err)
		}
	}
	if _, err := c.Download(ctx, "/plan", os.Stdout, client.DownloadOptions{}); err != nil {
		log.Fatal(err)
	}

	// Output: the plan
}

func ExampleClient_TakeSnapshot() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if _, err := c.Upload(ctx, "/team/plan", strings.NewReader("first draft"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}

	if err := c.TakeSnapshot(ctx, "/team", "monday"); err != nil {
		log.Fatal(err)
	}
	if err := c.Remove(ctx, "/team/plan"); err != nil {
		log.Fatal(err)
	}

	// A snapshot is read like any directory. RestoreSnapshot would bring all of it back.
	earlier := client.SnapshotPath("/team", "monday") + "/plan"
	fmt.Println(earlier)
	if _, err := c.Download(ctx, earlier, os.Stdout, client.DownloadOptions{}); err != nil {
		log.Fatal(err)
	}

	// Output:
	// /team/.snapshot/monday/plan
	// first draft
}

// A lock keeps two machines from running a job at once.
func ExampleClient_Lock() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()

	lease, err := c.Lock(ctx, "/jobs/nightly", client.LockOptions{Owner: "host1"})
	if err != nil {
		log.Fatal(err)
	}
	// Hold renews the lock while the job runs, and then releases it.
	err = c.Hold(ctx, lease, func(ctx context.Context) error {
		_, err := c.Lock(ctx, "/jobs/nightly", client.LockOptions{Owner: "host2"})
		fmt.Println("a second job is kept out:", errors.Is(err, client.ErrLocked))

		// With the token as a condition, the upload fails if the lock has been lost.
		fenced := client.UploadOptions{If: client.Condition{Tokens: []uint64{lease.Token}}}
		_, err = c.Upload(ctx, "/jobs/report", strings.NewReader("done"), fenced)
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	// Output: a second job is kept out: true
}

func ExampleClient_Watch() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if err := c.Mkdir(ctx, "/inbox"); err != nil {
		log.Fatal(err)
	}

	since, err := c.LastEvent(ctx, "/inbox")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := c.Upload(ctx, "/inbox/scan.pdf", strings.NewReader("%PDF"), client.UploadOptions{}); err != nil {
		log.Fatal(err)
	}
	for event, err := range c.Watch(ctx, "/inbox", since) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Type, event.Path)
		break // A real program goes on, and stores event.Index to resume from there.
	}

	// Output: create /inbox/scan.pdf
}

// A Bucket reaches the same objects and versions as S3, without a gateway.
func ExampleBucket() {
	c, stop := example.Client(log.Fatal)
	defer stop()
	ctx := context.Background()
	if err := c.MkdirAll(ctx, "/s3/notes"); err != nil {
		log.Fatal(err)
	}
	bucket := c.Bucket("/s3/notes")
	if err := bucket.SetVersioning(ctx, true); err != nil {
		log.Fatal(err)
	}

	replace := client.PutObjectOptions{Overwrite: true}
	for _, text := range []string{"old", "newer"} {
		if _, err := bucket.Put(ctx, "todo.txt", strings.NewReader(text), replace); err != nil {
			log.Fatal(err)
		}
	}
	for object, err := range bucket.List(ctx, client.ListObjectsOptions{Versions: true}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(object.Key, object.Size, "bytes, latest:", object.Latest)
	}

	// Output:
	// todo.txt 5 bytes, latest: true
	// todo.txt 3 bytes, latest: false
}
