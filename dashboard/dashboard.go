package dashboard

import (
	"context"
	"crypto/sha256"
	"embed"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/lru"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// Limits for all viewers of one NameNode together. They keep the dashboard from taking the resources that the
// NameNode needs to run the cluster.
const (
	maxRequests       = 32  // short requests at once
	maxSignIns        = 16  // separate, so that a slow provider cannot hold up other requests
	maxStreams        = 64  // streams of server-sent events
	maxTransfers      = 6   // each holds transferBytes in memory, or one chunk if that is larger
	maxClients        = 64  // keys that keep their connections
	maxDownloadTokens = 256 // each may hold a selection of maxSelection bytes

	slotTimeout    = 5 * time.Second  // how long a request waits for a free slot
	retryTimeout   = 15 * time.Second // of one call to the leader: longer than an election
	requestTimeout = time.Minute      // of a request that is no stream and no transfer
)

const apiPrefix = "/ui/api/"

// noWait is the argument "now" of RenewKey and the like: do not wait until the DataNodes enforce the change.
const noWait = false

// pace is the minimum speed at which a viewer must send or receive a body. It is lenient, because the time also
// runs while the cluster, not the viewer, is slow.
var pace = admission.Pace{Idle: 30 * time.Second, Grace: time.Minute, Rate: 16 << 10, Wide: true}

//go:embed static
var static embed.FS

// Host is the NameNode that serves a Dashboard.
type Host interface {
	Mode() dfs.Mode
	// Members returns the base URLs of the NameNodes in the Raft group, the host's own first.
	Members() []string
	// CA returns the root certificates of the cluster in PEM; "" if it has no secret.
	CA() (string, error)
	// CheckLocal accepts only a request that a program on the host's machine has made on its own behalf.
	CheckLocal(*http.Request) error
	// Admit refuses a request as the host would refuse a call of its own API: for a wrong key,
	// a key in the clear, or another machine where there is no secret.
	Admit(*http.Request) error
}

// Dashboard is an http.Handler for "/" and all below "/ui/". It is safe for concurrent use.
type Dashboard struct {
	// These are passed on to client.Config. They may be set before the first request.
	LocalDataNode string
	LocalReplicas byterange.LocalOpener

	host           Host
	logger         hclog.Logger
	ctx            context.Context                              // ends when the NameNode stops
	routes         map[string]route                             // by method and name
	clients        lru.Cache[[sha256.Size]byte, *client.Client] // by the hash of the viewer's key
	downloadTokens lru.Cache[string, *downloadToken]            // by their IDs

	requests, signIns, streams, transfers *admission.Slots

	serving iolock.Mutex // held for reading by each request
}

// route is one endpoint of the API. A request first waits for one of slots, which limit concurrent requests. The
// result of serve is sent as JSON, unless serve has begun a response itself.
type route struct {
	slots *admission.Slots
	serve func(*request) (any, error)
}

// New returns a Dashboard whose streams and transfers end with ctx. After that the caller
// must call Close.
func New(ctx context.Context, host Host, logger hclog.Logger) *Dashboard {
	d := &Dashboard{
		host: host, logger: logger, ctx: ctx,
		requests:  admission.NewSlots("dashboard requests", maxRequests),
		signIns:   admission.NewSlots("sign-ins", maxSignIns),
		streams:   admission.NewSlots("open dashboards", maxStreams),
		transfers: admission.NewSlots("dashboard transfers", maxTransfers),
	}
	d.clients = lru.New(maxClients, func(_ [sha256.Size]byte, c *client.Client) { c.Close() })
	d.downloadTokens = lru.New[string, *downloadToken](maxDownloadTokens, nil)
	d.routes = d.mainRoutes()
	maps.Copy(d.routes, d.recoveryRoutes())
	return d
}

// mainRoutes returns the handlers of most of the page's requests, by method and path.
func (d *Dashboard) mainRoutes() map[string]route {
	return map[string]route{
		"GET session": {d.requests, d.session},
		"GET live":    {d.streams, d.live},
		"GET fsck":    {d.requests, func(c *request) (any, error) { return c.admin.Fsck(c.ctx) }},

		"GET protection": {d.requests, showProtection},

		"POST server/remove":          {d.streams, removeServer},
		"POST server/keep":            {d.requests, keepServer},
		"POST server/maintenance":     {d.requests, startMaintenance},
		"POST server/maintenance/end": {d.requests, endMaintenance},
		"POST disks/add":              {d.requests, addDisk},
		"POST disks/remove":           {d.requests, removeDisk},

		"GET settings":        {d.requests, listSettings},
		"GET settings/effect": {d.requests, settingEffect},
		"POST settings":       {d.requests, setSetting},
		"POST settings/unset": {d.requests, unsetSetting},
		"GET tokens":          {d.requests, listTokens},
		"PUT tokens":          {d.requests, d.addToken},
		"POST tokens/revoke":  {d.requests, revokeToken},

		"GET signin/providers": {d.signIns, listProviders},
		"PUT signin/authorize": {d.signIns, d.authorize},
		"PUT signin/redeem":    {d.signIns, d.redeem},
		"POST logout":          {d.requests, d.logOut},
		"GET temporary":        {d.transfers, listTemporary}, // the whole list takes as much memory as a transfer
		"POST temporary/end":   {d.requests, endTemporary},

		"GET directory": {d.requests, mayAdd},
		"GET list":      {d.requests, list},
		"GET search":    {d.requests, search},
		"POST mkdir":    {d.requests, mkdir},
		"POST rename":   {d.requests, rename},
		"POST delete":   {d.requests, moveToTrash},

		"GET layout":           {d.transfers, layout}, // a large file's layout takes as much memory as a transfer
		"GET content":          {d.transfers, preview},
		"GET content/upload":   {d.requests, planFileUpload},
		"POST download/folder": {d.requests, d.offerDirectory},
		"PUT content":          {d.transfers, withFullQuotaError(upload)},
		"POST download":        {d.requests, d.offerFile},
		"GET download/outcome": {d.requests, d.downloadResult},

		"GET usage":  {d.requests, usage},
		"POST quota": {d.requests, setQuota},

		"GET storage":  {d.requests, storagePolicy},
		"POST storage": {d.transfers, d.setStoragePolicy},

		"GET buckets":              {d.requests, listBuckets},
		"POST buckets":             {d.requests, createBucket},
		"GET bucket":               {d.requests, bucketSettings},
		"POST bucket/versioning":   {d.requests, setVersioning},
		"POST bucket/lock":         {d.requests, setObjectLock},
		"PUT bucket/policy":        {d.requests, setBucketPolicy},
		"POST bucket/public":       {d.requests, makePublic},
		"POST bucket/private":      {d.requests, makePrivate},
		"GET bucket/of":            {d.requests, findBucket},
		"GET bucket/keys":          {d.requests, bucketKeys},
		"POST bucket/remove":       {d.requests, removeBucket},
		"POST bucket/rules":        {d.requests, addRule},
		"POST bucket/rules/remove": {d.requests, removeRule},

		"GET folder":            {d.requests, describeFolder},
		"GET objects":           {d.requests, listObjects},
		"GET objects/keys":      {d.requests, listObjectKeys},
		"GET object/upload":     {d.requests, planUpload},
		"PUT object":            {d.transfers, withFullQuotaError(uploadObject)},
		"POST object/delete":    {d.requests, deleteObject},
		"POST object/download":  {d.requests, d.offerObject},
		"PUT objects/download":  {d.requests, d.offerArchive},
		"GET versions":          {d.requests, listVersions},
		"GET versions/restore":  {d.requests, planRestore},
		"POST versions/restore": {d.transfers, restoreVersion},
		"GET s3":                {d.requests, d.describeS3},
		"POST presign":          {d.requests, presign},

		"GET credentials":         {d.requests, listCredentials},
		"POST credentials/remove": {d.requests, removeCredential},
		"POST keys/reveal":        {d.requests, revealKey},
		"GET keys":                {d.requests, listKeys},
		"POST keys":               {d.requests, addKey},
		"POST keys/application":   {d.requests, addApplicationKey},
		"POST keys/renew":         {d.requests, renewKey},
		"POST keys/remove":        {d.requests, removeKey},
		"POST keys/disable":       {d.requests, disableKey},
		"POST keys/enable":        {d.requests, enableKey},
		"POST keys/grant":         {d.requests, grant},
		"POST keys/revoke":        {d.requests, revoke},
	}
}

// recoveryRoutes returns the handlers for the history, the trash, snapshots and deleted objects.
func (d *Dashboard) recoveryRoutes() map[string]route {
	return map[string]route{
		"GET trash":               {d.transfers, listTrash}, // it holds up to maxTrashBytes
		"GET history":             {d.requests, listHistory},
		"PUT trash/restore":       {d.transfers, d.restoreTrashRows},
		"PUT trash/empty":         {d.transfers, emptyTrashRows},
		"POST trash/restore":      {d.requests, restoreTrash},
		"POST trash/empty":        {d.requests, emptyTrash},
		"GET snapshots":           {d.requests, listSnapshots},
		"POST snapshots":          {d.requests, takeSnapshot},
		"POST snapshots/copy":     {d.transfers, d.copyFromSnapshot},
		"POST snapshots/schedule": {d.requests, setSchedule},
		"POST snapshots/restore":  {d.transfers, d.restoreSnapshot},
		"POST snapshots/remove":   {d.requests, removeSnapshot},
		"GET objects/deleted":     {d.transfers, countDeleted},
		"POST objects/undelete":   {d.transfers, d.undeleteObjects},
	}
}

// Close waits for the requests under way, and closes the connections of all viewers.
func (d *Dashboard) Close() {
	d.serving.Lock()
	defer d.serving.Unlock()
	d.clients.Purge()
}

// request is one request of a viewer.
type request struct {
	ctx       context.Context
	w         http.ResponseWriter
	r         *http.Request
	query     url.Values
	key       string // the viewer's access key; "" if none is needed; see admitSignIn for a sign-in
	client    *client.Client
	admin     *admin.Client
	unread    bool // some of the request's body has not been read
	responded bool // the status has been sent
}

func (c *request) path() string { return c.query.Get("path") }

// pacedBody returns a reader of the body, which fails beyond limit bytes or below the minimum pace.
func (c *request) pacedBody(limit int64) (admission.Body, error) {
	return pace.Body(c.w, c.r, limit, nil, 0) // no memory account is charged
}

// body returns all of a small body.
func (c *request) body(limit int64) ([]byte, error) {
	body, err := c.pacedBody(limit)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(&body)
	if err != nil {
		return nil, err
	}
	c.unread = false
	return content, body.Finish(c.w)
}

// begin sends the status 200, and returns the writer of the body, which the viewer must receive at the minimum
// pace.
func (c *request) begin(contentType string) *admission.Response {
	c.responded = true
	c.w.Header().Set("Content-Type", contentType)
	c.allowWriting(time.Now().Add(pace.Idle))
	c.w.WriteHeader(http.StatusOK)
	return pace.Response(edge.Gathering(c.w, c.r))
}

func (c *request) allowWriting(until time.Time) {
	_ = http.NewResponseController(c.w).SetWriteDeadline(until) // fails only when the viewer is gone
}

// ServeHTTP implements http.Handler.
func (d *Dashboard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	d.serving.RLock()
	defer d.serving.RUnlock()
	c := &request{w: w, r: r, unread: r.ContentLength != 0}
	release := d.bind(c)
	defer release()
	response, err := d.serve(c)
	if c.responded {
		if err != nil {
			d.logger.Debug("a response was cut off", "route", dfs.Printable(r.URL.Path), "error", err)
			panic(http.ErrAbortHandler) // a part of a file must not look like all of it
		}
		return
	}
	if c.unread {
		admission.TurnAway(w) // end the connection, and do not wait for the rest of the body
		if r.ProtoMajor > 1 {
			w.Header().Del("Connection") // only this stream ends: the page's other requests share the connection
		}
		defer admission.Linger(w, r) // read on briefly, so that closing does not destroy the response
	}
	c.allowWriting(time.Now().Add(pace.Idle))
	if err == nil {
		protocol.WriteJSON(w, http.StatusOK, response)
		return
	}
	if dfs.CodeOf(err) == dfs.Internal && c.ctx.Err() == nil {
		d.logger.Warn("a request failed", "route", dfs.Printable(r.URL.Path), "error", err)
	}
	protocol.WriteError(w, err)
}

// bind sets the context of a request, and aborts the request when the NameNode stops, even while it is blocked on
// reading from or writing to the viewer. The handler must call release before it returns.
func (d *Dashboard) bind(c *request) (release func()) {
	ctx, cancel := context.WithCancel(c.r.Context())
	c.ctx = ctx
	interrupted := make(chan struct{})
	stop := context.AfterFunc(d.ctx, func() {
		defer close(interrupted)
		cancel()
		c.allowWriting(time.Now())
		_ = http.NewResponseController(c.w).SetReadDeadline(time.Now()) // fails only when the viewer is gone
	})
	return func() {
		cancel()
		if !stop() {
			<-interrupted // the function above uses c.w, so it must end before the handler returns
		}
	}
}

// serve checks the origin and the key of a request, and runs its route. Static files need no key. Neither does a
// download, whose token stands in for the key, nor the steps of a sign-in.
func (d *Dashboard) serve(c *request) (any, error) {
	if c.unread && c.r.Method != http.MethodPut {
		return nil, dfs.Errorf(dfs.Invalid, "%.20s %.200q takes no body; send none", c.r.Method, c.r.URL.Path)
	}
	name, isAPI := strings.CutPrefix(c.r.URL.Path, apiPrefix)
	if !isAPI {
		return nil, d.serveFile(c)
	}
	name = c.r.Method + " " + name
	var err error
	if c.query, err = url.ParseQuery(c.r.URL.RawQuery); err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "the query cannot be read: %w", err)
	}
	if name == "GET download" {
		return nil, d.download(c)
	}
	if err := d.checkOrigin(c); err != nil {
		return nil, err
	}
	switch {
	case c.r.Method == http.MethodOptions:
		return nil, preflight(c)
	case name == "GET session" && d.lacksKey(c.r):
		return session{Login: true, SignInURL: d.signInURL()}, nil // not an error status, which browsers would log
	case d.routes[name].slots == d.signIns: // a step of a sign-in, which has no key yet
		err = d.admitSignIn(c)
	default:
		err = d.admit(c)
	}
	if err != nil {
		return nil, err
	}
	route, known := d.routes[name]
	if !known {
		return nil, dfs.Errorf(dfs.NotFound, "the dashboard has no %.200q; programs use the routes in docs/http-api.md", name)
	}
	return d.serveInSlot(c, route)
}

// serveInSlot waits for one of the route's slots, gives the request its client, and runs the route's handler.
func (d *Dashboard) serveInSlot(c *request, route route) (any, error) {
	// Clear the server's write deadline: HTTP/2 would end the request then, even while nothing is being written.
	c.allowWriting(time.Time{})
	who := admission.Address(c.r.RemoteAddr)
	if key, err := credential.ParseKey(c.key); err == nil {
		who = "key " + string(key.ID) // a key counts as one caller, from whatever address
	}
	if err := route.slots.Wait(c.ctx, who, slotTimeout); err != nil {
		return nil, err
	}
	defer route.slots.Give(who)
	admission.ConnectionOf(c.ctx).Busy() // keeps the connection from being closed as idle
	if err := d.connect(c); err != nil {
		return nil, err
	}
	if route.slots == d.requests || route.slots == d.signIns { // streams and transfers have no time limit
		ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
		defer cancel()
		c.ctx = ctx
	}
	if err := d.vouch(c); err != nil { // policies then see the viewer's address, not the dashboard's
		return nil, err
	}
	return route.serve(c)
}

// serveFile answers with a part of the page, which is the same for everybody.
func (d *Dashboard) serveFile(c *request) error {
	// In ModeLocal and ModeSecured, only this machine gets the page without TLS. Other machines are refused in
	// ModeLocal, and redirected to https in ModeSecured.
	if c.r.TLS == nil && (d.host.Mode() == dfs.ModeLocal || d.host.Mode() == dfs.ModeSecured) {
		// Ignore Sec-Fetch-Site, so that a link on another site may lead here. Loading the page changes nothing.
		if err := d.host.CheckLocal(withoutHeaders(c.r, "Sec-Fetch-Site")); err != nil {
			if d.host.Mode() == dfs.ModeLocal {
				return err
			}
			if edge.ClaimsTLS(c.r) { // a redirect would lead here again
				return dfs.Errorf(dfs.Forbidden, "this server does not trust the proxy at %s; start it with --trusted-proxy", dfs.HostOf(c.r.RemoteAddr))
			}
			c.w.Header().Set("Location", "https://"+c.r.Host+"/") // before anybody types a key
			c.w.WriteHeader(http.StatusTemporaryRedirect)
			c.responded = true
			return nil
		}
	}
	name := strings.TrimPrefix(c.r.URL.Path, "/ui/")
	if name == "/" || c.r.URL.Path == protocol.CallbackPath { // the page also handles the return from a sign-in provider
		name = "index.html"
	}
	content, err := static.ReadFile("static/" + name)
	isRead := c.r.Method == http.MethodGet || c.r.Method == http.MethodHead
	if err != nil || !isRead {
		return dfs.Errorf(dfs.NotFound, "the dashboard has no %.20s %.200q; its start page is /", c.r.Method, c.r.URL.Path)
	}
	h := c.w.Header()
	h.Set("Content-Security-Policy", securityPolicy(name, d.origins(c.r)))
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	_, err = c.begin(typeOf(name)).Write(content)
	return err
}

// typeOf returns the content type of a static file. It avoids package mime, whose results depend on the machine.
func typeOf(name string) string {
	switch path.Ext(name) {
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	}
	return "text/html; charset=utf-8"
}
