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
	// newsTimeout is below the silence after which the page turns to another member (api.js).
	newsTimeout = 8 * time.Second
)

// session is what the page has to know before it shows anything.
type session struct {
	Login     bool           `json:"login,omitempty"` // a key is needed, and only SignInURL is told
	Identity  admin.Identity `json:"identity,omitzero"`
	Members   []string       `json:"members,omitempty"`
	SignInURL string         `json:"sign_in_url,omitempty"`
}

// session needs no leader: people come to look when there is none.
func (d *Dashboard) session(c *request) (any, error) {
	who, err := c.admin.Whoami(c.ctx, admin.Stale)
	return session{Identity: who, Members: d.origins(c.r), SignInURL: d.signInURL()}, err
}

// news is one server-sent event.
type news struct {
	Members []string            `json:"members"`
	Led     bool                `json:"led"`               // a NameNode leads
	Status  *health.Status      `json:"status,omitempty"`  // for a key with the grant metrics
	Servers []server            `json:"servers,omitempty"` // none for separate daemons
	History *health.History     `json:"history,omitempty"` // what may be new of it
	Error   *protocol.ErrorBody `json:"error,omitempty"`
}

// server names the nodes of the status that make up one.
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
		w.Restart()
		_, err = fmt.Fprintf(w, "data: %s\n\n", data)
		return cmp.Or(err, http.NewResponseController(c.w).Flush())
	}
}

// live sends news until the viewer leaves. All of it is asked for with the viewer's key each
// time, so a key that is removed sees no more.
func (d *Dashboard) live(c *request) (any, error) {
	send := c.beginEvents()
	ticker := time.NewTicker(newsInterval)
	defer ticker.Stop()
	var r reporter
	for c.ctx.Err() == nil {
		n := news{Members: d.origins(c.r)}
		err := d.connect(c) // the client may have made room for that of another key
		if err == nil {
			err = r.gather(c, &n)
		}
		if c.ctx.Err() != nil {
			break
		}
		if err != nil {
			n.Error = new(protocol.BodyOf(err))
		}
		if failure := send(n); failure != nil || errors.Is(err, client.ErrUnauthenticated) {
			return nil, failure
		}
		select {
		case <-c.ctx.Done():
		case <-ticker.C:
		}
	}
	return nil, nil
}

// reporter knows what one viewer has been told.
type reporter struct {
	denied bool // the status; each rejection goes into the audit log, so it is not asked for again

	leader      string       // whose history it was
	state       health.State // at that time
	requestedAt time.Time    // by the leader's clock
}

func (r *reporter) gather(c *request, n *news) error {
	ctx, cancel := context.WithTimeout(c.ctx, newsTimeout)
	defer cancel()
	if !r.denied {
		status, err := c.admin.Status(ctx)
		if err == nil {
			n.Status, n.Led = &status, status.Leader != ""
			n.Servers = serversOf(&status)
			n.History = r.history(ctx, c.admin, &status)
			return nil
		}
		if r.denied = errors.Is(err, client.ErrForbidden); !r.denied {
			return err
		}
	}
	group, err := c.admin.Leader(ctx)
	n.Led = group.Leader != nil
	return err
}

// history returns nil while there can be little that is new. What it returns overlaps with what
// it has returned before, and the page leaves out what it has.
func (r *reporter) history(ctx context.Context, cluster *admin.Client, status *health.Status) *health.History {
	var since time.Time
	switch {
	case status.Leader == "":
		return nil
	case status.Leader != r.leader:
	case status.State == r.state && status.Time.Sub(r.requestedAt).Abs() < health.TrafficInterval:
		return nil
	default:
		since = r.requestedAt.Add(-health.TrafficInterval)
	}
	history, err := cluster.History(ctx, since)
	if err != nil {
		return nil // the status counts for more, and the next news try again
	}
	r.leader, r.state, r.requestedAt = status.Leader, status.State, status.Time
	return &history
}
