package webdav

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	allowed   = "OPTIONS, GET, HEAD, PUT, DELETE, MKCOL, COPY, MOVE, PROPFIND, PROPPATCH, LOCK, UNLOCK"
	plainText = "text/plain; charset=utf-8"
)

// Config says what is served.
type Config struct {
	Root string // the directory that is shown as "/"; "" for the whole cluster
}

// Protocol implements gateway.Protocol for WebDAV.
type Protocol struct {
	gateway *gateway.Gateway
	root    gateway.Root
}

// New returns the protocol. It makes no request to the cluster. Errors: dfs.Invalid.
func New(gw *gateway.Gateway, config Config) (*Protocol, error) {
	root, err := gateway.ParseRoot(config.Root)
	if err != nil {
		return nil, err
	}
	return &Protocol{gw, root}, nil
}

// request is the state of one WebDAV request.
type request struct {
	*gateway.Exchange
	protocol *Protocol
	user     gateway.User
	resource

	condition client.Condition  // that the NameNodes check with the change; see conditions.go
	submitted []client.HeldLock // that the If header names and the user holds
}

// resource is what a URL stands for.
type resource struct {
	path   dfs.Path // in the cluster
	entry  client.Entry
	exists bool
}

// method returns the handler of an HTTP method, or nil. The result ofLink says that the method acts on a symbolic
// link itself, and not on its target.
func method(name string) (serve func(*request) error, ofLink bool) {
	switch name {
	case http.MethodGet, http.MethodHead:
		serve = (*request).get
	case http.MethodPut:
		serve = (*request).put
	case http.MethodDelete:
		serve, ofLink = (*request).delete, true
	case "MKCOL":
		serve, ofLink = (*request).mkcol, true
	case "COPY":
		serve = (*request).copy
	case "MOVE":
		serve, ofLink = (*request).move, true
	case "PROPFIND":
		serve = (*request).propfind
	case "PROPPATCH":
		serve = (*request).proppatch
	case "LOCK":
		serve = (*request).lock
	case "UNLOCK":
		serve = (*request).unlock
	}
	return serve, ofLink
}

// Serve implements gateway.Protocol.
func (f *Protocol) Serve(x *gateway.Exchange) (err error) {
	x.Header().Set("X-Request-Id", x.ID)
	if x.Request.Method == http.MethodOptions { // Explorer asks before it logs in
		x.Operation = http.MethodOptions
		x.Header().Set("Allow", allowed)
		x.Header().Set("DAV", "1, 2")
		x.Header().Set("MS-Author-Via", "DAV")
		return nil
	}
	serve, ofLink := method(x.Request.Method)
	if serve == nil {
		return refuse(http.StatusMethodNotAllowed, "this is WebDAV; use one of %s", allowed)
	}
	x.Operation = x.Request.Method
	if err := x.CheckQuorum(); err != nil {
		return err
	}
	// Unlocked makes the NameNodes refuse a change that a lock covers, unless the request submits its token.
	c := &request{Exchange: x, protocol: f, condition: client.Condition{Unlocked: true}}
	if c.user, err = f.login(x); err != nil {
		return err
	}
	// Vouch lets policies see the client's address, and whether it uses TLS.
	_, password, _ := x.Request.BasicAuth()
	if x.Context, c.user, err = f.gateway.Vouch(x.Context, c.user, password, x.Request.RemoteAddr, x.Request.TLS != nil); err != nil {
		return err
	}
	x.Admit(c.user)
	if c.resource, err = c.find(x.Request.URL.Path, !ofLink); err != nil {
		return err
	}
	if err := c.checkIf(); err != nil {
		return err
	}
	return serve(c)
}

func (f *Protocol) login(x *gateway.Exchange) (gateway.User, error) {
	name, password, given := x.Request.BasicAuth()
	switch {
	case !given || f.gateway.Keyless():
		return f.gateway.Anonymous, nil
	case !x.Private():
		return gateway.User{}, dfs.Errorf(dfs.Unauthenticated, "the password has travelled without encryption, so renew the key")
	}
	user, err := f.gateway.Login(x.Context, password)
	if err == nil && user.Name != name {
		err = dfs.Errorf(dfs.Unauthenticated, "the user must be the name of the key, which is %s", user.Name)
	}
	return user, err
}

// find looks up the path of a URL. A missing entry is no error; the result then has exists false.
func (c *request) find(name string, follow bool) (r resource, err error) {
	if r.path, err = c.protocol.root.Resolve(c.Context, c.user, name, follow); err != nil {
		return r, err
	}
	if follow {
		r.entry, err = c.user.Stat(c.Context, r.path.String())
	} else {
		r.entry, err = c.user.Lstat(c.Context, r.path.String())
	}
	if r.exists = err == nil; r.exists {
		r.path, err = dfs.ParsePath(r.entry.Path) // locks are on the path that links lead to
	} else if missing(err) {
		err = nil
	}
	return r, err
}

func missing(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory)
}

// requireExists refuses a request for a resource that does not exist.
func (c *request) requireExists() error {
	if !c.exists {
		return dfs.Errorf(dfs.NotFound, "there is no %.200q", c.Request.URL.Path)
	}
	return nil
}

// requireVisible is requireExists that also asks an anonymous caller to log in, in a directory that the caller sees
// only because it leads to something public. Clients send their password only when they are asked, and would
// otherwise never see the rest of the directory.
func (c *request) requireVisible() error {
	if c.entry.IsDir() && c.user.Name == "" && !c.protocol.gateway.Keyless() {
		if _, err := c.user.Usage(c.Context, c.path.String()); err != nil && !errors.Is(err, client.ErrInvalid) { // as in a snapshot
			return err
		}
	}
	return c.requireExists()
}

func (c *request) header(name string) string { return c.Request.Header.Get(name) }

// local returns the path of a URL in a header.
func (c *request) local(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || !strings.HasPrefix(u.Path, "/") && (u.Path != "" || u.Host == "") {
		return "", dfs.Errorf(dfs.Invalid, "%.200q is neither a URL nor a path that begins with a slash", text)
	}
	// A proxy in front may have another port, or tell of another name. It need not be trusted for
	// that: the client could have named the path without a host.
	for _, host := range []string{c.Request.Host, c.header("X-Forwarded-Host")} {
		if u.Host == "" || strings.EqualFold(u.Hostname(), (&url.URL{Host: host}).Hostname()) {
			return u.Path, nil
		}
	}
	return "", refuse(http.StatusBadGateway, "%.200q is on another server; name a path on this one", text)
}

// href returns the URL of a path of the protocol. Nothing in it needs to be escaped in XML or HTML.
func href(name string, directory bool) string {
	if directory && name != "/" {
		name += "/"
	}
	return strings.ReplaceAll((&url.URL{Path: name}).EscapedPath(), "&", "%26")
}

// rejection is an error for which WebDAV has a status of its own.
type rejection struct {
	error
	status int
}

func (r rejection) Unwrap() error { return r.error }

func refuse(status int, format string, args ...any) error {
	return rejection{dfs.Errorf(dfs.Invalid, format, args...), status}
}

// Refuse implements gateway.Protocol.
func (f *Protocol) Refuse(x *gateway.Exchange, err error) {
	status, message := gateway.Status(err), dfs.MessageOf(err)
	if r, ok := errors.AsType[rejection](err); ok {
		status = r.status
	}
	switch {
	case status == http.StatusMethodNotAllowed:
		x.Header().Set("Allow", allowed)
	case status == http.StatusUnauthorized && x.Private():
		x.Header().Set("WWW-Authenticate", `Basic realm="dfs", charset="UTF-8"`)
	case status == http.StatusUnauthorized: // to ask would make the client send the key for all to read
		status, message = http.StatusForbidden, message+"; this gateway takes passwords only over https, so give it --tls-cert and --tls-key, or --insecure"
	}
	x.Header().Set("X-Request-Id", x.ID)
	x.Reply(status, plainText, []byte(dfs.Printable(message)+"\n"))
}
