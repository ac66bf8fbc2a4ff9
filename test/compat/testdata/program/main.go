// Program uses the library as it was in 0.1.0. Its argument is the URL of the only NameNode of
// a new cluster with one DataNode.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/namenode"
)

func main() {
	ctx := context.Background()
	c := must(client.New(client.Config{NameNodes: os.Args[1:]}))
	defer c.Close()

	node := must(c.Nodes(ctx))[0]
	fmt.Println("Nodes:", node.ID, node.State)
	fmt.Println("Fsck:", must(c.Fsck(ctx)).Files, "files")
	group := must(c.Leader(ctx))
	fmt.Println("Leader:", group.Leader.ID)
	var views []client.MemberView
	group, views, err := c.Members(ctx)
	member := must(views, err)[0]
	fmt.Println("Members:", member.ID, "sees", member.View.Leader.ID, member.Err)
	fmt.Println("Drain:", strings.HasPrefix(must(c.Drain(ctx, node.ID)).Service, "drain"))
	fmt.Println("Undrain:", must(c.Undrain(ctx, "dn1")).Service)
	fmt.Println("Snapshot:", must(c.Snapshot(ctx, member.URL, group.AppliedIndex)) >= group.AppliedIndex)

	// The NameNode names what it refuses, so the argument has reached it.
	fmt.Println("Transfer:", refusal(c.Transfer(ctx, "nn7"), "nn7"))
	fmt.Println("RemoveMember:", refusal(c.RemoveMember(ctx, "nn8"), "nn8"))
	member9 := argumentOf(c.Join)
	member9.ID, member9.RaftAddr, member9.URL = "nn9", "nowhere", member.URL
	fmt.Println("Join:", refusal(c.Join(ctx, member9), "nowhere"))

	must(client.OpenLocal(ctx, os.Args[0], os.O_RDONLY)).Close()
	_, err = client.OpenLocal(ctx, os.Args[0]+".missing", os.O_RDONLY)
	fmt.Println("OpenLocal:", os.IsNotExist(err))

	config := namenode.Config{
		HeartbeatInterval: time.Second, SuspectAfter: time.Minute, DownAfter: 2 * time.Minute,
		UploadExpiry: time.Hour, ReclaimGrace: namenode.AtOnce, TrimDelay: time.Minute, NoBalance: true,
	}
	must(namenode.New(config))
	fmt.Println("Config:", config.DownAfter)
}

// argumentOf returns a value of a type that a program cannot name.
func argumentOf[T any](func(context.Context, T) error) (zero T) { return zero }

func refusal(err error, naming string) string {
	if err != nil && strings.Contains(err.Error(), naming) {
		return "refused"
	}
	return fmt.Sprint(err)
}

func must[T any](value T, err error) T {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return value
}
