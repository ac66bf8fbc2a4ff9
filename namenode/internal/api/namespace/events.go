package namespace

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

const (
	eventWait  = time.Second           // for an event, before a watcher is told that there is none
	eventPause = 10 * time.Millisecond // between two looks, so that watchers cost little however much happens elsewhere
)

// watcher is one caller's position in the event feed. It holds no lock and no buffer, so a slow one delays nobody.
type watcher struct {
	n       *Namespace
	request *api.Request
	dir     dfs.Path // the tree that is watched
	index   uint64   // of the last event that it has passed

	guarded bool // some paths may be hidden from the caller, so each event is checked
}

// watch returns a watcher that begins after the index that the caller names, and then resumed is true. Without an
// index it begins now.
func (n *Namespace) watch(c *api.Request) (w *watcher, resumed bool, err error) {
	w = &watcher{n: n, request: c}
	w.dir, err = c.ParsePath(cmp.Or(c.Query.Get(protocol.QueryPath), "/"))
	if err := cmp.Or(err, n.State.ReadIndex(c.Context())); err != nil {
		return nil, false, err
	}
	since := cmp.Or(c.Header.Get("Last-Event-Id"), c.Query.Get(protocol.QuerySince))
	if since == "" {
		n.State.Read(func(s *fsm.State) { w.index = s.Events().Last() })
	} else if w.index, err = strconv.ParseUint(since, 10, 64); err != nil {
		return nil, false, dfs.Errorf(dfs.Invalid, "since is the index of an event, not %.40q", since)
	}
	_, err = w.unread()
	return w, since != "", err
}

// unread returns the events after w.index. It checks the caller's rights again, and updates w.guarded.
func (w *watcher) unread() (events []event.Event, err error) {
	err = w.n.State.ReadAs(w.request.By, func(v fsm.View, s *fsm.State) (err error) {
		events, err = s.Events().Since(w.index, event.Max)
		w.guarded = v.Guarded()
		return cmp.Or(v.AuthorizeListing(w.dir, "", false), err)
	})
	return events, err
}

// take makes a page of the first of the events that concern the watcher, and moves on.
func (w *watcher) take(ctx context.Context, events []event.Event) (protocol.EventPage, error) {
	page, size := protocol.EventPage{Events: []protocol.Event{}}, 0
	for ; len(events) > 0 && size < shortPage; events = events[1:] {
		w.index++
		e, seen, err := w.see(events[0])
		if err != nil {
			return page, err
		}
		if !seen {
			continue
		}
		shown := protocol.Event{Index: w.index, Type: e.Type.String(), Path: w.request.Shown(e.Path.String()), To: w.request.Shown(e.To.String()), Tree: e.Tree && e.Type == event.Mkdir}
		shown.Directory = e.Tree && e.Type == event.Delete
		// Each event counts a fixed share of shortPage besides its paths, which bounds a page to about MaxEvents.
		page.Events, size = append(page.Events, shown), size+shortPage/protocol.MaxEvents+len(shown.Path)+len(shown.To)
	}
	page.Index = w.index
	return page, w.request.Account.Take(ctx, 2*int64(size)) // the events, and their JSON
}

// see returns an event as the watcher may know it, and whether that is anything.
func (w *watcher) see(whole event.Event) (e event.Event, seen bool, err error) {
	if e, seen = whole.SeenFrom(w.dir); !seen || !w.guarded {
		return e, seen, nil
	}
	err = w.n.State.ReadAs(w.request.By, func(v fsm.View, _ *fsm.State) error {
		if e, seen = v.Watched(w.dir, whole); seen {
			e, seen = e.SeenFrom(w.dir)
		}
		return nil
	})
	return e, seen, err
}

// next waits for events, eventWait at most.
func (w *watcher) next(ctx context.Context) (protocol.EventPage, error) {
	waiting, cancel := context.WithTimeout(ctx, eventWait)
	defer cancel()
	for {
		news := w.n.State.News()
		events, err := w.unread()
		if err != nil {
			return protocol.EventPage{}, err
		}
		if page, err := w.take(ctx, events); err != nil || len(page.Events) > 0 || waiting.Err() != nil {
			return page, err
		}
		select {
		case <-news:
			<-time.After(eventPause)
		case <-waiting.Done():
		}
	}
}

// nextEvents is the long poll for events. A first request, which names no index, gets an empty page at once, with the
// index to go on from.
func (n *Namespace) nextEvents(c *api.Request) (api.Reply, error) {
	w, resumed, err := n.watch(c)
	if err != nil {
		return api.Reply{}, err
	}
	page, err := w.take(c.Context(), nil)
	if resumed {
		page, err = w.next(c.Context())
	}
	return api.OK(page), err
}

// events serves the event stream. It ends the stream with the leadership, because a NameNode that is cut off would
// stay silent for ever.
func (n *Namespace) events(c *api.Request) (api.Reply, error) {
	w, _, err := n.watch(c)
	begun := false // the first page is empty, and only gives the index
	return api.OK(api.Feed(func(ctx context.Context) (protocol.EventPage, error) {
		switch {
		case n.Leading() == nil:
			return protocol.EventPage{}, api.NotLeader()
		case begun:
			return w.next(ctx)
		}
		begun = true
		return w.take(ctx, nil)
	})), err
}
