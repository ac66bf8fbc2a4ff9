package webhooks

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

const (
	listenWait  = time.Second           // for an event, before a listener is told that there is none
	listenPause = 10 * time.Millisecond // between two polls of the state; limits a listener's cost in a busy cluster
)

// Listened tells whether an event at a path has a listener. Only the leader knows.
func (w *Webhooks) Listened(event string, path dfs.Path) bool { return w.listeners.want(event, path) }

// bucketsDir returns the directory in which the cluster has its buckets.
func (w *Webhooks) bucketsDir() dfs.Path {
	text := dfs.BucketsDir
	w.Machine.Read(func(s *fsm.State) {
		values, _ := s.Config()
		for _, v := range values {
			if v.Node == "" && v.Key == clusterconfig.S3Root.Name { // the value for the whole cluster
				text = v.Value
			}
		}
	})
	dir, _ := dfs.ParsePath(text) // the setting was checked
	return dir
}

// parseListener returns the listener that a request's query describes. Without a bucket, it listens to all buckets.
func parseListener(c *api.Request) (*fsm.Listener, error) {
	root, err := c.ParsePath(cmp.Or(c.Query.Get(protocol.QueryPath), dfs.BucketsDir))
	if err != nil {
		return nil, err
	}
	l := &fsm.Listener{Root: root, Dir: root, Prefix: c.Query.Get(protocol.QueryPrefix), Suffix: c.Query.Get(protocol.QuerySuffix)}
	l.Events = iam.EventsLike(strings.Split(c.Query.Get(protocol.QueryEvents), ","))
	if bucket := c.Query.Get(protocol.QueryBucket); bucket != "" {
		l.Dir, err = root.Join(bucket)
	}
	return l, err
}

// listen responds with the events of a listener after the position in the request, and with the position at which to
// go on. A request without a position gets the present position at once.
func (w *Webhooks) listen(c *api.Request) (api.Reply, error) {
	l, err := parseListener(c)
	if err != nil {
		return api.Reply{}, err
	}
	if err := w.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	since := c.Query.Get(protocol.QuerySince)
	resumed := since != ""
	if err := w.register(c, l, resumed); err != nil {
		return api.Reply{}, err
	}
	heard, next, err := w.await(c, l, since)
	if err != nil {
		return api.Reply{}, err
	}
	page := protocol.RecordPage{Records: make([]json.RawMessage, len(heard)), Position: next}
	for i := range heard {
		if page.Records[i], err = json.Marshal(listenerRecordOf(&heard[i])); err != nil {
			return api.Reply{}, err
		}
		// Charge the request's memory account for the record, and for its copy in the response.
		if err := c.Account.Take(c.Context(), 2*int64(len(page.Records[i]))); err != nil {
			return api.Reply{}, err
		}
	}
	return api.OK(page), nil
}

// register records the listener's interest in the onDemand events, so that those are generated. It returns
// dfs.TooLate if the listener resumes after its interest has expired, because files that were saved through a mount
// in between have no events.
func (w *Webhooks) register(c *api.Request, l *fsm.Listener, resumed bool) error {
	if _, _, err := w.Machine.Listen(c.By, l, ""); err != nil { // without a position, only the rights are checked
		return err
	}
	wantsPuts := slices.Contains(l.Events, iam.ObjectPut)
	if resumed && wantsPuts && !w.listeners.want(iam.ObjectPut, l.Dir) {
		return dfs.Errorf(dfs.TooLate, "the leader has not known of this listener for a while, so events may be missing; listen from now on, and list the bucket")
	}
	// Reads are recorded only for a listener that asks for them, and is allowed to see them.
	hearsReads := slices.ContainsFunc(l.Events, iam.IsRead) && w.Machine.HearsReads(c.By, l)
	for _, event := range onDemand {
		hidden := iam.IsRead(event) && !hearsReads
		if hidden || !slices.Contains(l.Events, event) {
			continue
		}
		if err := w.listeners.record(interest{event, l.Dir}); err != nil {
			return err
		}
	}
	if hearsReads {
		return w.listeners.recordReader(c.By, l)
	}
	return nil
}

// await returns the listener's events after the position since, and the next position. If there are none yet, it
// waits for up to listenWait. If since is "", it returns the present position at once.
func (w *Webhooks) await(c *api.Request, l *fsm.Listener, since string) ([]fsm.Notification, string, error) {
	waiting, cancel := context.WithTimeout(c.Context(), listenWait)
	defer cancel()
	for {
		news := w.Machine.News() // before Listen, so that no event in between is missed
		heard, next, err := w.Machine.Listen(c.By, l, since)
		mayWait := since != "" && waiting.Err() == nil
		if err != nil || len(heard) > 0 || !mayWait {
			return heard, next, err
		}
		since = next
		select {
		case <-news:
			<-time.After(listenPause)
		case <-waiting.Done():
		}
	}
}
