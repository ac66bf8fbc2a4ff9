package s3

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gofiber/fiber/v3"
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3api"
	"github.com/versity/versitygw/s3api/controllers"
	"github.com/versity/versitygw/s3api/middlewares"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxHeaders is S3's bound, in bytes.
const maxHeaders = 8 << 10

// Config says how the face looks.
type Config struct {
	Root   string // the directory that holds the buckets; "" for /s3
	Region string // that requests are signed for; "" for us-east-1
	Domain string // for requests to BUCKET.DOMAIN; "" for none
}

// Face is a gateway.Face.
type Face struct {
	gate     *gateway.Gate
	config   Config
	root     dfs.Path
	handlers handlers
	contexts sync.Pool // of *fasthttp.RequestCtx

	signingKeys *lru.Cache[[2]string, []byte] // by secret and scope
}

// New returns the face. Errors: dfs.Invalid.
func New(gate *gateway.Gate, config Config) (*Face, error) {
	root, err := dfs.ParsePath(cmp.Or(config.Root, "/s3"))
	if err != nil {
		return nil, err
	}
	if !gate.Keyless() && !gate.HasCredential() {
		return nil, dfs.Errorf(dfs.Invalid, "to check signatures of S3 the gateway must look keys up: give it --secret-file, or a key with admin or own in DFS_KEY_FILE")
	}
	config.Region = cmp.Or(config.Region, "us-east-1")
	f := &Face{gate: gate, config: config, root: root}
	f.signingKeys, _ = lru.New[[2]string, []byte](256) // it fails only for a size below 1
	f.contexts.New = func() any { return new(fasthttp.RequestCtx) }
	if _, err := f.handlerFor(0); err != nil {
		return nil, err
	}
	return f, nil
}

// newHandler returns an instance of the library that checks signatures against one form of each key.
func (f *Face) newHandler(form int) (fasthttp.RequestHandler, error) {
	gate, config := f.gate, f.config
	// The library wants an account that may do everything. Nobody gets to know it.
	nobody, keys := middlewares.RootUserConfig{Access: rand.Text(), Secret: rand.Text()}, accounts{gate: gate, form: form}
	server, err := s3api.New(store{}, nobody, config.Region, keys, nil, nil, nil, observer{},
		s3api.WithQuiet(), s3api.WithKeepAlive(), s3api.WithDisableACL(), s3api.WithHostStyle(config.Domain), s3api.WithConcurrencyLimiter(math.MaxInt32, math.MaxInt32),
		s3api.WithMiddleware("/", f.before), s3api.WithMiddleware("/", f.lifecycleRoutes(nobody, keys)))
	if err != nil {
		return nil, err
	}
	// The library's own server has no deadlines, and reads bodies of any size. It offers no handler
	// for another server, so that is taken from its field.
	field := reflect.ValueOf(server).Elem().FieldByName("app")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*fiber.App]() {
		return nil, dfs.Errorf(dfs.Internal, "this version of versitygw keeps its handler elsewhere")
	}
	app := (*fiber.App)(field.UnsafePointer())
	if gate.Keyless() { // on each route, because the library forgets the account on the way there
		for _, route := range slices.Concat(app.Stack()...) {
			route.Handlers = slices.Concat([]fiber.Handler{anybody}, route.Handlers)
		}
	}
	return app.Handler(), nil
}

// Serve implements gateway.Face.
func (f *Face) Serve(x *gateway.Exchange) error {
	x.Context = client.WithoutLinks(x.Context) // they would lead out of the bucket that a URL was signed for
	c := &call{Exchange: x, face: f}
	if done, err := c.shortcut(); done {
		return err
	}
	c.inner = f.contexts.Get().(*fasthttp.RequestCtx)
	if err := c.dispatch(); err != nil {
		return err
	}
	response := &c.inner.Response
	passHeaders(&response.Header, x)
	status, err := response.StatusCode(), error(nil)
	switch failed := status >= http.StatusBadRequest; {
	case failed && x.BodyErr() != nil:
		return incomplete(x.BodyErr())
	case c.send != nil && !failed:
		err = c.send(status)
	case len(response.Body()) > 0 && status != http.StatusNotModified:
		x.Reply(status, string(response.Header.ContentType()), response.Body())
	default:
		x.WriteHeader(status)
	}
	if status < http.StatusBadRequest { // else a Read that was left behind may still use it
		c.inner.Request.Reset()
		response.Reset()
		f.contexts.Put(c.inner)
	}
	return err
}

func passHeaders(header *fasthttp.ResponseHeader, x *gateway.Exchange) {
	for name, value := range header.All() { // names of metadata stay in lower case
		x.Header()[string(name)] = append(x.Header()[string(name)], string(value))
	}
	for _, name := range []string{"Server", utils.HeaderAmzRequestID, utils.HeaderAmzID2} { // the IDs may have come in two spellings
		delete(x.Header(), name)
		x.Header().Del(name)
	}
	x.Header().Set(utils.HeaderAmzRequestID, x.ID)
	x.Header().Set(utils.HeaderAmzID2, x.ID)
	if at, err := time.Parse(time.ANSIC, x.Header().Get("Last-Modified")); err == nil { // of GetObjectAttributes; minio-go cannot read that
		x.Header().Set("Last-Modified", at.Format(http.TimeFormat))
	}
}

// Refuse implements gateway.Face.
func (f *Face) Refuse(x *gateway.Exchange, err error) {
	answer := refusal(err)
	x.Header().Set(utils.HeaderAmzRequestID, x.ID)
	x.Reply(answer.StatusCode(), fiber.MIMEApplicationXML, answer.XMLBody(x.ID, x.ID))
}

// translate hands the request to the library as it came, for the signature covers it. The headers
// go as text, because that is where the library looks for metadata.
func (c *call) translate(body io.Reader) error {
	r, request := c.Request, &c.inner.Request
	c.inner.Init2(noConn{}, nil, true)
	c.inner.ResetUserValues()
	c.inner.Response.Header.SetNoDefaultContentType(true)
	request.Header.SetNoDefaultContentType(true)
	head := bytes.NewBuffer(make([]byte, 0, 1<<10))
	fmt.Fprintf(head, "%s %s HTTP/1.1\r\nHost: %s\r\n", r.Method, r.RequestURI, r.Host)
	_ = r.Header.Write(head) // a buffer takes all
	if head.WriteString("\r\n"); head.Len()-len(r.RequestURI) > maxHeaders {
		return dfs.Errorf(dfs.Invalid, "%w", s3err.GetRequestHeaderSectionTooLargeErr(maxHeaders))
	}
	if err := request.Header.Read(bufio.NewReaderSize(head, head.Len())); err != nil {
		return dfs.Errorf(dfs.Invalid, "the headers of the request cannot be read") // err repeats them, with the signature
	}
	if c.body = body; utils.IsStreamingPayload(r.Header.Get("X-Amz-Content-Sha256")) {
		c.body = newFraming(body)
	}
	if r.ContentLength != 0 {
		request.SetBodyStream(c.body, int(r.ContentLength))
	}
	c.inner.SetUserValue(callKey{}, c)
	c.inner.SetUserValue(string(utils.ContextKeyRequestID), c.ID)
	c.inner.SetUserValue(string(utils.ContextKeyHostID), c.ID)
	return nil
}

// noConn stands for the connection, which the library has no business with.
type noConn struct{ net.Conn }

func (noConn) LocalAddr() net.Addr  { return new(net.TCPAddr) }
func (noConn) RemoteAddr() net.Addr { return new(net.TCPAddr) }

// unkept are headers that ask for a promise which is not kept here. To ignore them would mislead.
var unkept = []string{"X-Amz-Server-Side-Encryption", "X-Amz-Copy-Source-Server-Side-Encryption", "X-Amz-Write-Offset-Bytes", "X-Amz-Rename-Source"}

// before runs ahead of the library's routes.
func (f *Face) before(ctx fiber.Ctx) error {
	defer ctx.Request().ResetBody() // net/http deals with what was not read
	return controllers.WrapMiddleware(func(ctx fiber.Ctx) error {
		c := callOf(ctx.RequestCtx())
		if _, key := c.address(); key != "" {
			if err := checkKey(key); err != nil {
				return err
			}
		}
		for name := range c.Request.Header {
			if slices.ContainsFunc(unkept, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				return notImplemented("The header " + name)
			}
		}
		// The library reads a form before it knows whose that is, and all else after the signature.
		if signed := ctx.Get("Authorization") != "" || utils.IsPresignedURLAuth(ctx); f.gate.Keyless() || signed && !isForm(c.Request) {
			c.Expect()
		}
		if f.gate.Keyless() {
			return f.trust(ctx, c)
		}
		if strings.HasPrefix(ctx.Get("Authorization"), "AWS ") { // version 2; the library would ask for a date
			return s3err.GetAPIError(s3err.ErrUnsupportedAuthorizationMechanism)
		}
		return nil
	}, nil, nil)(ctx)
}

func isForm(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.Contains(strings.ToLower(r.Header.Get("Content-Type")), "multipart/")
}

// anybody is the account in a cluster that has no keys.
func anybody(ctx fiber.Ctx) error {
	utils.ContextKeyAccount.Set(ctx, auth.Account{Access: string(dfs.Anonymous), Role: auth.RoleAdmin})
	return ctx.Next()
}

// trust lets any signature pass, for a cluster that has no keys. The library then leaves the body
// to us.
func (f *Face) trust(ctx fiber.Ctx, c *call) (err error) {
	if utils.IsPresignedURLAuth(ctx) {
		if _, err := utils.ParsePresignedURIParts(ctx, f.config.Region); err != nil && !utils.IsPresignedURLAuthV2(ctx) {
			return err
		}
		for name := range c.Request.URL.Query() {
			if strings.HasPrefix(name, "X-Amz-") || slices.Contains([]string{"AWSAccessKeyId", "Signature", "Expires"}, name) {
				ctx.Request().URI().QueryArgs().Del(name)
			}
		}
	}
	utils.ContextKeyAuthenticated.Set(ctx, true)
	body := c.body
	switch payload := ctx.Get("X-Amz-Content-Sha256"); {
	case utils.IsUnsignedStreamingPayload(payload):
		length, bad := utils.ParseDecodedContentLength(ctx)
		algorithm, worse := utils.ExtractChecksumType(ctx)
		body, err = utils.NewUnsignedChunkReader(body, algorithm, length)
		err = cmp.Or(bad, worse, err)
	case utils.IsStreamingPayload(payload):
		body = newUnverifiedChunks(body, ctx.Get("X-Amz-Trailer"))
	case payload != "" && !utils.IsSpecialPayload(payload):
		body, err = utils.NewHashReader(body, payload, utils.HashTypeSha256Hex)
	}
	utils.ContextKeyBodyReader.Set(ctx, body)
	return err
}

// accounts gives the library the secrets to check signatures with. Everybody is an admin to it,
// so that it leaves all judging to the NameNodes.
type accounts struct {
	auth.IAMServiceSingle
	gate *gateway.Gate
	form int // see gateway.Gate.KeyForm
}

func (a accounts) GetUserAccount(name string) (auth.Account, error) {
	account := auth.Account{Access: name, Secret: name, Role: auth.RoleAdmin}
	if a.gate.Keyless() { // only for forms, whose signature the library always checks
		return account, nil
	}
	var err error
	switch account.Secret, err = a.gate.KeyOf(name); dfs.CodeOf(err) {
	case "":
		account.Secret = a.gate.KeyForm(account.Secret, a.form)
		return account, nil
	case dfs.NotFound:
		return auth.Account{}, auth.ErrNoSuchUser
	}
	return auth.Account{}, refusal(err)
}

// observer learns from the library what a request was.
type observer struct{}

func (observer) Send(ctx fiber.Ctx, err error, action string, _ int64, _ int) {
	c := callOf(ctx.RequestCtx())
	c.Operation, c.refused = strings.TrimPrefix(action, "s3_"), err
}

func (observer) Close() {}
