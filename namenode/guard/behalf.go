package guard

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/calls"
)

// delegate replaces a gateway, whose credential is proved, by the user that it makes a request for.
// It may act for its own key, for those that it may change, and for callers without a key.
func (g *Guard) delegate(r *http.Request, route *protocol.Route, caller *calls.Caller) error {
	behalf, err := protocol.ParseBehalf(r.Header.Get(protocol.HeaderOnBehalf))
	switch {
	case err != nil:
		return err
	case len(behalf.Context) > iam.MaxContext:
		return dfs.Errorf(dfs.TooLarge, "the context of a request has at most %d bytes", iam.MaxContext)
	case route.Permission != protocol.Read && route.Permission != protocol.Write && *route != protocol.Whoami:
		return dfs.Errorf(dfs.Forbidden, "%s %s cannot be called on behalf of another key", route.Method, route.Pattern)
	}
	behind := false
	look := func(s *fsm.State) {
		if behind = s.AppliedIndex() < behalf.Generation || s.Level() < fsm.GrantsLevel; !behind {
			err = g.actFor(s, behalf, caller)
		}
	}
	if g.Machine.Read(look); behind {
		if err := g.Current(r.Context()); err != nil {
			return err
		}
		if g.Machine.Read(look); behind {
			return access.Unknown(behalf.Key)
		}
	}
	return err
}

func (g *Guard) actFor(s *fsm.State, behalf protocol.Behalf, caller *calls.Caller) error {
	gateway, err := s.As(caller.By)
	if err != nil {
		return err
	}
	key := s.Key(behalf.Key)
	if behalf.Key != dfs.Anonymous && behalf.Key != caller.By.Key && !gateway.Manages(key) {
		return access.Unknown(behalf.Key)
	}
	by := access.Caller{Key: behalf.Key, Generation: behalf.Generation, Credential: behalf.Credential}
	if by.Key == dfs.Anonymous {
		by = access.Caller{Key: dfs.Anonymous}
	}
	if _, err := s.As(by); err != nil {
		return err
	}
	if c := s.Credential(by.Credential); c != nil && c.Expires != 0 && c.Expires <= g.Now().UnixMilli() {
		return dfs.Errorf(dfs.Unauthenticated, "the S3 credential %s has expired", c.ID)
	}
	// Whoever has own can make a key and be its gateway, and could claim any address for it.
	if gateway.Admin() && s.NeedsContext() {
		by.Context = iam.Context(strings.Clone(behalf.Context))
	}
	*caller = calls.Caller{By: by, Delegated: true, Gateway: caller.By.Key, Mode: caller.Mode, Tickets: caller.Tickets}
	if key != nil && !key.Root.IsRoot() {
		caller.Root = key.Root
	}
	return nil
}

// contextOf returns what the connection of a request tells of its user.
func contextOf(r *http.Request) iam.Context {
	if r.Header[protocol.HeaderRelayed] != nil {
		return ""
	}
	return iam.Context("").With(iam.Address, dfs.HostOf(r.RemoteAddr)).With(iam.Secure, strconv.FormatBool(r.TLS != nil))
}
