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

// restoreNames loads the IP addresses that keepNames has saved, so that a server that starts during an outage of DNS
// finds the others.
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

// keepNames resolves the host names of all servers again and again, and saves their IP addresses, until ctx ends. It
// has nothing to do while this server and all voters go by IP addresses.
func (s *server) keepNames(ctx context.Context) {
	names := network.ServerNames
	var dataNodeURLs []string // as last heard
	saved := ""               // what the file was last given
	began := time.Now()
	for ok := true; ok; ok = dfs.Sleep(ctx, namesPause) == nil {
		urls := append(slices.Clone(*s.members.Load()), s.plan.self.URL())
		hosts := namesIn(urls) // of the voters and of this server
		tracked := len(names.Addresses()) + len(names.Unresolved())
		if len(hosts) == 0 && tracked == 0 {
			continue
		}
		nodes, err := admin.New(s.client).Nodes(ctx)
		if err == nil {
			dataNodeURLs = nil
			for _, n := range nodes {
				dataNodeURLs = append(dataNodeURLs, n.URL)
			}
		}
		hosts = append(hosts, namesIn(dataNodeURLs)...)
		if err == nil && time.Since(began) > namesGrace { // without a leader, no name is forgotten
			names.Retain(hosts)
		}
		names.Refresh(ctx, sortedUnique(hosts))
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
