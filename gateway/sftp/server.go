package sftp

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

const (
	protocolName = "sftp"

	// The limit on sessions follows from the gateway's limit on transfers. A session counts as several transfers,
	// because it can have 2 MiB waiting, which is the window of SSH. The same limit applies to connections, and
	// again to connections that have not logged in yet. One address gets at most three quarters of each limit.
	transfersPerSession = 4
	minSessions         = 128
	minHandles          = 1024

	loginTimeout = time.Minute      // somebody may be looking for the key
	lastTimeout  = time.Minute      // for the requests of a client that has gone
	pulse        = 30 * time.Second // between keepalives
	acceptPause  = 100 * time.Millisecond

	layoutBytes  = 128 << 20 // of memory, for the lists of chunks of open files
	spoolBytes   = 8 << 30   // of local disk, for what is not written in order
	readStreams  = 6         // files that are read ahead at once
	writeStreams = 4         // existing files that are rewritten at once without the disk
)

// Config says what is served.
type Config struct {
	Root        string // the directory that is shown as "/"; "" for the whole cluster
	HostKeyFile string // a private key as ssh-keygen writes it; made when it is missing
}

// Server serves SFTP. It is safe for concurrent use.
type Server struct {
	gateway *gateway.Gateway
	root    gateway.Root
	hostKey ssh.Signer

	logins, connections, sessions, handles *admission.Slots
	layouts                                *admission.Budget // see layoutBytes
	reading, writing                       *client.Scratch   // apart, so that readers drive no writer to the disk
}

// New reads or makes the host key. Errors: dfs.Invalid.
func New(gw *gateway.Gateway, config Config) (*Server, error) {
	root, err := gateway.ParseRoot(config.Root)
	if err != nil {
		return nil, err
	}
	key, err := loadHostKey(config.HostKeyFile)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "--host-key must name a private SSH key without a passphrase, or a path where one can be created: %w", err)
	}
	gw.Logger.Info("the host key of SFTP", "fingerprint", ssh.FingerprintSHA256(key.PublicKey()), "file", config.HostKeyFile)
	sessions := max(minSessions, gw.TransferCount()/transfersPerSession)
	handles := max(minHandles, gw.TransferCount())
	return &Server{
		gateway: gw, root: root, hostKey: key, layouts: admission.NewBudget(layoutBytes),
		logins: admission.NewSlots("logins", sessions), connections: admission.NewSlots("connections", sessions),
		sessions: admission.NewSlots("sessions", sessions), handles: admission.NewSlots("open files and directories", handles),
		reading: client.NewScratch("", 0, readStreams), writing: client.NewScratch("", spoolBytes, writeStreams),
	}, nil
}

// Serve answers until ctx ends, and closes the listener. What is open then is given up.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	var connections sync.WaitGroup
	defer connections.Wait()
	ctx, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(ctx, func() { _ = listener.Close() }) // Accept tells
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil && s.logins.Take(admission.Address(conn.RemoteAddr().String())) == nil:
			admission.BoundUnsent(conn)
			connections.Go(func() { s.serve(ctx, conn) })
		case err == nil: // too many are logging in
			_ = conn.Close() // nothing can be said before the handshake
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default: // out of descriptors, say
			s.gateway.Logger.Warn("a connection could not be accepted", "face", protocolName, "error", err)
			time.Sleep(acceptPause)
		}
	}
}

// connection is one SSH connection.
type connection struct {
	*Server
	user            gateway.User
	behalf          string // for dfs.OnBehalf; the context of each call of user must have it
	remote, address string // with and without the port
}

// serve runs one connection. The caller has taken a slot of s.logins, which serve gives back after the handshake.
func (s *Server) serve(serving context.Context, conn net.Conn) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, end := context.WithCancel(serving)
	defer end()
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // it may be closed already
	c := &connection{Server: s, user: s.gateway.Anonymous, remote: conn.RemoteAddr().String()}
	c.address = admission.Address(c.remote)

	loginTimer := time.AfterFunc(loginTimeout, end)
	secure, channels, requests, err := ssh.NewServerConn(conn, c.config(ctx, conn))
	loginTimer.Stop()
	if s.logins.Give(c.address); err != nil {
		s.gateway.Logger.Debug("nobody has logged in", "face", protocolName, "address", c.remote, "error", err)
		return
	}
	tasks.Go(func() { ssh.DiscardRequests(requests) })
	tasks.Go(func() { watch(ctx, secure, end) })
	full := s.connections.Take(c.address)
	if full == nil {
		defer s.connections.Give(c.address)
	} else { // keep the connection just long enough to tell the client why it is refused
		defer time.AfterFunc(time.Second, end).Stop()
	}
	for newChannel := range channels {
		if full != nil {
			c.turnAway(newChannel, full)
		} else if newChannel.ChannelType() != "session" {
			_ = newChannel.Reject(ssh.Prohibited, "this gateway serves only SFTP") // fails only when the connection is over
		} else if err := s.sessions.Take(c.address); err != nil {
			c.turnAway(newChannel, err)
		} else {
			tasks.Go(func() { c.serveChannel(serving, newChannel) })
		}
	}
}

// turnAway refuses a session because a limit is reached.
func (c *connection) turnAway(newChannel ssh.NewChannel, full error) {
	c.gateway.Record(&gateway.Record{Protocol: protocolName, Operation: "session", Code: codeOf(full), Err: full, Key: c.user.Name, Person: c.user.Person, Address: c.remote, Began: time.Now()})
	_ = newChannel.Reject(ssh.ResourceShortage, dfs.MessageOf(full)) // fails only when the connection is over
}

// watch ends a connection whose other side has vanished. One that is only idle stays: it may be a mount.
func watch(ctx context.Context, conn ssh.Conn, end func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pulse):
		}
		unresponsive := time.AfterFunc(4*pulse, end)                   // two minutes for the response
		_, _, _ = conn.SendRequest("keepalive@openssh.com", true, nil) // any response will do
		unresponsive.Stop()
	}
}

func (c *connection) config(ctx context.Context, conn net.Conn) *ssh.ServerConfig {
	admit := func(who ssh.ConnMetadata, password []byte) (*ssh.Permissions, error) {
		record := gateway.Record{Protocol: protocolName, Operation: "login", Address: c.remote, Began: time.Now()}
		err := c.login(ctx, conn, who.User(), string(password))
		record.Key, record.Person = c.user.Name, c.user.Person
		record.Code, record.Err = codeOf(err), err
		if c.gateway.Record(&record); err != nil {
			return nil, &ssh.BannerError{Err: err, Message: dfs.Printable(dfs.MessageOf(err)) + "\n"}
		}
		return nil, nil
	}
	config := &ssh.ServerConfig{
		ServerVersion: "SSH-2.0-dfs", PasswordCallback: admit, NoClientAuth: c.gateway.Keyless(),
		NoClientAuthCallback: func(who ssh.ConnMetadata) (*ssh.Permissions, error) { return admit(who, nil) },
	}
	safe := ssh.SupportedAlgorithms() // the defaults still have SHA-1
	config.KeyExchanges, config.Ciphers, config.MACs = safe.KeyExchanges, safe.Ciphers, safe.MACs
	config.AddHostKey(c.hostKey)
	return config
}

func (c *connection) login(ctx context.Context, conn net.Conn, name, password string) error {
	if c.gateway.LocalOnly() && !edge.SameMachine(c.remote, conn.LocalAddr()) {
		return dfs.Errorf(dfs.Forbidden, "the cluster is not secured, so this gateway serves only programs on its own machine; secure it, or give the gateway --insecure")
	}
	user, err := c.gateway.Login(ctx, password)
	if err != nil || c.gateway.Keyless() {
		return err
	}
	if user.Name != name {
		return dfs.Errorf(dfs.Unauthenticated, "the user must be the name of the key, which is %s", user.Name)
	}
	// Login may have cached a key that was removed since. Such a key must not occupy a connection.
	if _, err = admin.New(user.Client).Whoami(ctx, admin.Current); err != nil {
		return err
	}
	ctx, user, err = c.gateway.Vouch(ctx, user, password, c.remote, true) // lets policies see the client's address
	if err == nil {
		c.user, c.behalf = user, dfs.BehalfIn(ctx)
	}
	return err
}

// serveChannel runs one SSH channel. The caller has taken a slot of c.sessions, which serveChannel gives back.
func (c *connection) serveChannel(ctx context.Context, newChannel ssh.NewChannel) {
	defer c.sessions.Give(c.address)
	channel, requests, err := newChannel.Accept()
	if err != nil {
		return
	}
	var session sync.WaitGroup
	ctx, end := context.WithCancel(ctx)
	defer end()
	begun := false
	for request := range requests { // until the channel is closed
		// The payload is the string "sftp" after its length. Only the first such request starts a session.
		begins := !begun && request.Type == "subsystem" && string(request.Payload) == "\x00\x00\x00\x04sftp"
		if _ = request.Reply(begins, nil); begins { // fails only when the channel is closed
			begun = true
			session.Go(func() { c.serveSession(ctx, channel) })
		}
	}
	// What has come is still served: sshfs sends its last close and leaves without the response.
	defer time.AfterFunc(lastTimeout, end).Stop()
	session.Wait()
}
