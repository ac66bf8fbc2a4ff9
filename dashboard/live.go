package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

const (
	newsInterval = 2 * time.Second
	// newsTimeout limits the gathering of one event. It is shorter than the time for which the page waits for an
	// event before it fails over to another member; see api.js.
	newsTimeout = 8 * time.Second
)

// session is what the page has to know before it shows anything.
type session struct {
	Login     bool           `json:"login,omitempty"` // the viewer must log in; only SignInURL is set besides
	Identity  admin.Identity `json:"identity,omitzero"`
	Members   []string       `json:"members,omitempty"` // URLs to which the page can fail over
	SignInURL string         `json:"sign_in_url,omitempty"`
}

// session returns the viewer's session. It needs no leader, because the dashboard is wanted most in an outage.
func (d *Dashboard) session(c *request) (any, error) {
	who, err := c.admin.Whoami(c.ctx, admin.Stale)
	return session{Identity: who, Members: d.origins(c.r), SignInURL: d.signInURL()}, err
}

// news is one server-sent event of the live stream: the current state of the cluster.
type news struct {
	Members []string            `json:"members"`
	Led     bool                `json:"led"`               // a NameNode leads
	Status  *health.Status      `json:"status,omitempty"`  // for a key with the grant metrics
	Servers []server            `json:"servers,omitempty"` // none for separate daemons
	History *health.History     `json:"history,omitempty"` // the part that the page may not have yet
	Error   *protocol.ErrorBody `json:"error,omitempty"`
}

// server names the DataNode and the NameNode in the status that belong to one 'dfs server'.
type server struct {
	Name     string `json:"name"`
	Host     string `json:"host"`
	Rack     string `json:"rack,omitempty"`
	Votes    bool   `json:"votes"`
	DataNode string `json:"datanode,omitempty"`
	NameNode string `json:"namenode,omitempty"`
}

func serversOf(status *health.Status) (servers []server) {
	if !status.Servers {
		return nil
	}
	for _, s := range status.ServersByRack() {
		row := server{Name: s.Name, Host: s.Host, Rack: s.Rack(), Votes: s.Votes()}
		if s.DataNode != nil {
			row.DataNode = s.DataNode.ID
		}
		if s.NameNode != nil {
			row.NameNode = s.NameNode.ID
		}
		servers = append(servers, row)
	}
	return servers
}

// beginEvents starts a stream of server-sent events, and returns the function that sends one as JSON.
func (c *request) beginEvents() (send func(event any) error) {
	edge.MarkStream(c.w.Header())
	w := c.begin("text/event-stream")
	return func(event any) error {
		data, err := json.Marshal(event)
		if err != nil {
			return err
		}
		w.Restart() // the pause between events must not count as a slow viewer
		_, err = fmt.Fprintf(w, "data: %s\n\n", data)
		return cmp.Or(err, http.NewResponseController(c.w).Flush())
	}
}

// live sends news until the viewer leaves. Each update is requested with the viewer's key, so the stream ends when
// that key is removed.
func (d *Dashboard) live(c *request) (any, error) {
	send := c.beginEvents()
	ticker := time.NewTicker(newsInterval)
	defer ticker.Stop()
	var r reporter
	for c.ctx.Err() == nil {
		n := news{Members: d.origins(c.r)}
		err := d.connect(c) // the cache may have evicted this key's client
		if err == nil {
			err = r.gather(c, &n)
		}
		if c.ctx.Err() != nil {
			break
		}
		if err != nil {
			n.Error = new(protocol.BodyOf(err))
		}
		if err := send(n); err != nil {
			return nil, err
		}
		if errors.Is(err, client.ErrUnauthenticated) { // the key has ended, and the event has told the page so
			return nil, nil
		}
		select {
		case <-c.ctx.Done():
		case <-ticker.C:
		}
	}
	return nil, nil
}

// reporter gathers the news for one viewer, and remembers what it has sent before.
type reporter struct {
	// denied is set once the viewer was refused the status. It is not requested again, because each rejection goes
	// into the audit log.
	denied bool

	// The leader, the cluster's state and the leader's clock when the history was last fetched.
	leader      string
	state       health.State
	requestedAt time.Time
}

// gather fills in n: with the status if the viewer may see it, and else only with whether there is a leader.
func (r *reporter) gather(c *request, n *news) error {
	ctx, cancel := context.WithTimeout(c.ctx, newsTimeout)
	defer cancel()
	if !r.denied {
		status, err := c.admin.Status(ctx)
		if err == nil {
			n.Status = &status
			n.Led = status.Leader != ""
			n.Servers = serversOf(&status)
			n.History = r.history(ctx, c.admin, &status)
			return nil
		}
		if !errors.Is(err, client.ErrForbidden) {
			return err
		}
		r.denied = true
	}
	group, err := c.admin.Leader(ctx)
	n.Led = group.Leader != nil
	return err
}

// history returns the cluster's history for the next news: all of it from a new leader, and otherwise the part
// since the last request. It returns nil if there is no leader, or if the state is unchanged and the last request
// is younger than health.TrafficInterval. The parts overlap, and the page drops the duplicates.
func (r *reporter) history(ctx context.Context, cluster *admin.Client, status *health.Status) *health.History {
	var since time.Time
	switch {
	case status.Leader == "":
		return nil
	case status.Leader != r.leader: // since stays zero: all of it
	case status.State == r.state && status.Time.Sub(r.requestedAt).Abs() < health.TrafficInterval:
		return nil
	default:
		since = r.requestedAt.Add(-health.TrafficInterval)
	}
	history, err := cluster.History(ctx, since)
	if err != nil {
		return nil // send the status anyway; the next update tries again
	}
	r.leader, r.state, r.requestedAt = status.Leader, status.State, status.Time
	return &history
}
