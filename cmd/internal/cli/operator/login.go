package operator

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/logins"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	defaultCluster = "default"
	maxKeyInput    = 4 << 10 // bytes
)

func loginCommand(run *verb.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "login URL",
		Short: "Save a key for a cluster",
		Long: `Read a key from standard input, verify it with the NameNode at URL, and save it in
~/.config/dfs/config.yaml with the addresses of all NameNodes. Later commands go to
that cluster. --cluster gives it a name, so that you can be logged in to several.

Scripts need no login: they set DFS_KEY_FILE or DFS_KEY, and DFS_NAMENODES.`,
		Example: "  dfs login https://host1:8000 < alice.key\n  dfs login --cluster lab https://lab1:8000 < lab.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(command *cobra.Command, args []string) error {
			file, err := logins.Read()
			if err != nil {
				return err
			}
			key, err := readKey(command.Context(), run)
			if err != nil {
				return err
			}
			nameNodes, err := tryKey(command.Context(), run, arguments.SplitList(args[0]), key)
			if err != nil {
				return err
			}
			file.Current = cmp.Or(run.Cluster, defaultCluster)
			file.Clusters[file.Current] = logins.Cluster{NameNodes: nameNodes, Key: key.Text()}
			if err := file.Write(); err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string]string{"cluster": file.Current, "id": string(key.ID)})
			}
			return run.Say("logged in to cluster %q as %s", file.Current, key.ID)
		},
	}
}

// readKey reads the first line of standard input that is not blank.
func readKey(ctx context.Context, run *verb.Run) (credential.Key, error) {
	var line string
	read := make(chan error, 1)
	go func() { // ends with the process, if nobody types
		var err error
		for input := bufio.NewReader(io.LimitReader(run.Stdin, maxKeyInput)); line == "" && err == nil; line = credential.Clean(line) {
			line, err = input.ReadString('\n')
		}
		read <- err
	}()
	select {
	case <-ctx.Done():
		return credential.Key{}, fmt.Errorf("no key was read from standard input: %w", ctx.Err())
	case err := <-read:
		if err != nil && !errors.Is(err, io.EOF) {
			return credential.Key{}, arguments.Errorf("standard input cannot be read; give the key there: dfs login URL < FILE")
		}
	}
	return arguments.Named("standard input", credential.ParseKey, line)
}

// tryKey makes sure that the cluster knows the key, and returns all its NameNodes.
func tryKey(ctx context.Context, run *verb.Run, urls []string, key credential.Key) (_ []string, err error) {
	for i := range urls {
		if urls[i], err = arguments.Named("URL", dfs.ParseBaseURL, urls[i]); err != nil {
			return nil, err
		}
	}
	c, err := client.New(client.Config{NameNodes: urls, Credential: key.Text(), Timeout: run.Timeout, Notice: run.Notice})
	if err != nil {
		return nil, arguments.Errorf("%s", err)
	}
	defer c.Close()
	who, err := admin.New(c).Whoami(ctx, admin.Current)
	if err != nil || who.Key == nil {
		return nil, cmp.Or(err, dfs.Errorf(dfs.Conflict, "this cluster has no secret, so it uses no keys"))
	}
	group, err := admin.New(c).Leader(ctx)
	for _, m := range group.Members {
		if m.URL != "" && !slices.Contains(urls, m.URL) {
			urls = append(urls, m.URL)
		}
	}
	return urls, err
}

func logoutCommand(run *verb.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "logout",
		Short:   "Delete the saved key for a cluster",
		Long:    "Delete the key that login saved. The key stays valid until 'dfs admin key rm'.",
		Example: "  dfs logout\n  dfs logout --cluster lab",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			file, err := logins.Read()
			if err != nil {
				return err
			}
			name := cmp.Or(run.Cluster, file.Current, defaultCluster)
			if _, err := file.Find(name); err != nil {
				return err
			}
			if delete(file.Clusters, name); file.Current == name {
				file.Current = ""
			}
			if err := file.Write(); err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string]string{"cluster": name})
			}
			return run.Say("logged out of cluster %q", name)
		},
	}
}

func whoamiCommand(run *verb.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "whoami",
		Short:   "Show your identity and grants",
		Example: "  dfs whoami",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			who, err := c.Whoami(ctx, admin.Current)
			switch {
			case err != nil:
				return err
			case run.JSON:
				return run.PrintJSON(who)
			case who.Key != nil:
				return printKeys(run, *who.Key)
			case who.Role != "":
				return run.Say("%s: you have the secret of the cluster, and may do everything", who.Role)
			}
			return run.Say("anybody: this cluster asks for no credentials")
		}),
	}
}
