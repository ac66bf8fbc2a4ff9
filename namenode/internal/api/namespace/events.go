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
	// eventWait is how long a watcher waits for an event, before it is told that there is none.
	eventWait = time.Second
	// eventPause lies between two looks at the events, so that a watcher costs little however much happens elsewhere.
	eventPause = 10 * time.Millisecond
)

// watcher is one caller's position in the event feed. It holds no lock and no buffer, so a slow one delays nobody.
type watcher struct {
	n       *Namespace
	request *api.Request
	dir     dfs.Path // the tree that is watched
	index   uint64   // of the last event that it has passed

	guarded bool // some paths may be hidden from the caller, so each event is checked
}

// watch returns a watcher for a request. If the caller names the index of an event, the watcher resumes after that
// event. Otherwise it begins with the next event.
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
	_, err = w.unread() // only to check the caller's rights and the index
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

// take fills a page with those of the events that the watcher may see, and advances w.index past the events that it
// has looked at. With no events, the page only reports w.index.
func (w *watcher) take(ctx context.Context, events []event.Event) (protocol.EventPage, error) {
	page, size := protocol.EventPage{Events: []protocol.Event{}}, 0
	for ; len(events) > 0 && size < shortPage; events = events[1:] {
		w.index++
		e, visible, err := w.filter(events[0])
		if err != nil {
			return page, err
		}
		if !visible {
			continue
		}
		shown := protocol.Event{
			Index: w.index, Type: e.Type.String(),
			Path: w.request.Shown(e.Path.String()), To: w.request.Shown(e.To.String()),
			// The protocol has two fields for e.Tree, depending on the type of the event.
			Tree:      e.Tree && e.Type == event.Mkdir,
			Directory: e.Tree && e.Type == event.Delete,
		}
		page.Events = append(page.Events, shown)
		// Each event counts a fixed share of shortPage besides its paths, which bounds a page to about MaxEvents.
		size += shortPage/protocol.MaxEvents + len(shown.Path) + len(shown.To)
	}
	page.Index = w.index
	return page, w.request.Account.Take(ctx, 2*int64(size)) // the events, and their JSON
}

// filter returns an event as it looks from within the watched tree, without the paths that are hidden from the caller.
// If nothing of the event is left, visible is false.
func (w *watcher) filter(whole event.Event) (e event.Event, visible bool, err error) {
	e, visible = whole.SeenFrom(w.dir)
	if !visible || !w.guarded {
		return e, visible, nil
	}
	// Start again from the whole event: first remove what is hidden, and then what lies outside the tree.
	err = w.n.State.ReadAs(w.request.By, func(v fsm.View, _ *fsm.State) error {
		e, visible = v.Watched(w.dir, whole)
		if visible {
			e, visible = e.SeenFrom(w.dir)
		}
		return nil
	})
	return e, visible, err
}

// next waits for events, eventWait at most.
func (w *watcher) next(ctx context.Context) (protocol.EventPage, error) {
	waiting, cancel := context.WithTimeout(ctx, eventWait)
	defer cancel()
	for {
		news := w.n.State.News() // taken before the read, so that no event is missed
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
