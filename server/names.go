package server

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

const (
	namesPause   = 5 * time.Second
	namesGrace   = 30 * time.Second // after a start, for servers to register before their names are forgotten
	maxNamesFile = 1 << 20          // bytes
)

// restoreNames lets a server that starts during an outage of DNS find the others.
func (s *server) restoreNames() {
	var addresses map[string][]string
	content, err := owner.ReadFile(s.dir.File(serverdir.Addresses), maxNamesFile)
	if err == nil {
		err = json.Unmarshal(content, &addresses)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.logger.Warn("the remembered addresses of the servers cannot be read, and are looked up anew", "error", err)
	}
	network.ServerNames.Restore(addresses)
}

// keepNames remembers where the names of all servers lead, until ctx ends. It has nothing to do while
// this server and all voters go by IP addresses.
func (s *server) keepNames(ctx context.Context) {
	names := network.ServerNames
	var others []string // the URLs of all DataNodes, as last heard
	saved := ""
	began := time.Now()
	for ok := true; ok; ok = dfs.Sleep(ctx, namesPause) == nil {
		voters := namesIn(append(slices.Clone(*s.members.Load()), s.plan.self.URL()))
		if len(voters)+len(names.Addresses())+len(names.Unresolved()) == 0 {
			continue
		}
		nodes, err := admin.New(s.client).Nodes(ctx)
		if err == nil { // without a leader, all names stay
			others = nil
			for _, n := range nodes {
				others = append(others, n.URL)
			}
			if time.Since(began) > namesGrace {
				names.Retain(slices.Concat(voters, namesIn(others)))
			}
		}
		names.Refresh(ctx, slices.Compact(slices.Sorted(slices.Values(slices.Concat(voters, namesIn(others))))))
		content, err := json.Marshal(names.Addresses())
		if err == nil && string(content) != saved {
			err = durable.Replace(s.dir.File(serverdir.Addresses), content)
		}
		if err != nil {
			s.logger.Debug("the addresses of the servers are saved later", "error", err)
			continue
		}
		saved = string(content)
	}
}

// namesIn returns the hosts of URLs that DNS has to resolve.
func namesIn(urls []string) (hosts []string) {
	for _, url := range urls {
		if host := dfs.HostOf(url); host != "" && host != "localhost" && net.ParseIP(host) == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
