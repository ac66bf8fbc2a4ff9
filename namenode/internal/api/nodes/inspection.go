package nodes

import (
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// Inspection serves the requests for a daemon's log, profiles, metrics, scrubs and disks. The routes that begin with
// Node are relayed to a DataNode. The NameNode sets all fields.
type Inspection struct {
	api.Backend
	Inspector *inspect.Inspector
}

// Endpoints lists the routes that Inspection serves.
func (i *Inspection) Endpoints() []api.Endpoint {
	return []api.Endpoint{
		{Route: protocol.GetLogLevel, Serve: func(*api.Request) (api.Reply, error) { return api.OK(i.Inspector.LogLevel()), nil }},
		{Route: protocol.SetLogLevel, Serve: i.setLogLevel},
		{Route: protocol.About, Serve: func(*api.Request) (api.Reply, error) { return api.OK(i.Inspector.About()), nil }},
		{Route: protocol.RecentLog, Serve: i.recentLog},
		{Route: protocol.Profile, Serve: i.profile},

		{Route: protocol.NodeMetrics, Serve: i.relay(protocol.Metrics)},
		{Route: protocol.NodeHealth, Serve: i.relay(protocol.Health)},
		{Route: protocol.NodeGetLogLevel, Serve: i.relay(protocol.GetLogLevel)},
		{Route: protocol.NodeSetLogLevel, Serve: i.relay(protocol.SetLogLevel)},
		{Route: protocol.NodeAbout, Serve: i.relay(protocol.About)},
		{Route: protocol.NodeRecentLog, Serve: i.relay(protocol.RecentLog)},
		{Route: protocol.NodeProfile, Serve: i.relay(protocol.Profile)},
		{Route: protocol.NodeBeginScrub, Serve: i.relay(protocol.BeginScrub)},
		{Route: protocol.NodeGetScrub, Serve: i.relay(protocol.GetScrub)},
		{Route: protocol.NodeStopScrubs, Serve: i.relay(protocol.StopScrubs)},
		{Route: protocol.NodeFindPlaces, Serve: i.relay(protocol.FindPlaces)},
		{Route: protocol.NodeAddDisk, Serve: i.relay(protocol.AddDisk)},
		{Route: protocol.NodeRemoveDisk, Serve: i.relay(protocol.RemoveDisk)},
	}
}

func (i *Inspection) setLogLevel(c *api.Request) (api.Reply, error) {
	var request protocol.LogLevelRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	reply, err := i.Inspector.SetLogLevel(request)
	return api.OK(reply), err
}

func (i *Inspection) recentLog(c *api.Request) (api.Reply, error) {
	if err := c.Bill(int(protocol.RecentLog.ResponseLimit.Bytes)); err != nil {
		return api.Reply{}, err
	}
	return api.OK(api.Bytes{ContentType: protocol.PlainText, Content: i.Inspector.RecentLog()}), nil
}

func (i *Inspection) profile(c *api.Request) (api.Reply, error) {
	wanted, err := inspect.ParseProfile(c.PathValue("name"), c.Query)
	if err != nil {
		return api.Reply{}, err
	}
	c.Prolong(wanted.Time)
	content, err := i.Inspector.Profile(c.Context(), wanted)
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(api.Bytes{ContentType: wanted.ContentType(), Content: content}), c.Bill(len(content))
}
