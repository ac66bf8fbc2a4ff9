package sftp

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Kinds of packets, from draft-ietf-secsh-filexfer-02.
const (
	kindInit     = 1
	kindVersion  = 2
	kindOpen     = 3
	kindClose    = 4
	kindRead     = 5
	kindWrite    = 6
	kindFstat    = 8
	kindFsetstat = 10
	kindStatus   = 101
	kindHandle   = 102
	kindExtended = 200
)

const (
	maxPacket = 256 << 10 // bytes, as in OpenSSH and the library
	fsync     = "fsync@openssh.com"
)

// packet is an SFTP packet without its length prefix.
type packet []byte

func (p packet) kind() byte { return p[0] }

// subject returns the string that follows the ID, which is a handle, a path or the name of an extension, and what
// comes after it. The kind takes 1 byte and the ID 4.
func (p packet) subject() (string, []byte) { return cutString(p[5:]) }

// cutString returns the string at the start of data, which has its length in 4 bytes before it, and the rest of data.
// Both are empty if data is too short.
func cutString(data []byte) (string, []byte) {
	if len(data) < 4 || int64(binary.BigEndian.Uint32(data)) > int64(len(data)-4) {
		return "", nil
	}
	end := 4 + binary.BigEndian.Uint32(data)
	return string(data[4:end]), data[end:]
}

// turnstile stands between a channel and the library, and lets a request through only when the one
// before is answered. Left to itself, the library serves reads and writes on eight goroutines: it
// shuffles what was sent in order, lets fsetstat overtake writes, and piles up responses without bound
// behind a slow one. Clients lose no speed, as their requests wait in the window of SSH.
//
// Read is for one goroutine, and Write for another.
type turnstile struct {
	channel io.ReadWriter
	// enter is told of each request. If it returns a response, the library does not get to see the request.
	enter func(request packet) (response packet)
	// leave is told of each response before it is sent.
	leave func(response packet)

	// lock is held (has a token) while a request is served: Read takes it for a request, and Write releases it after
	// the response.
	lock     chan struct{}
	request  []byte // the current request, with its length prefix
	unread   []byte // the end of request, which the library has not read yet
	readErr  error  // what has ended the reading of the channel
	response []byte // as far as the library has written it
}

// Read implements io.Reader. After an error it keeps the lock for good, since the library then closes the open files,
// and between must not run beside that.
func (t *turnstile) Read(p []byte) (int, error) {
	for len(t.unread) == 0 && t.readErr == nil {
		// Wait until the last request is answered. Leave the lock free for between while the client is silent.
		t.lock <- struct{}{}
		<-t.lock
		t.readErr = t.receive()
		t.lock <- struct{}{}
		if t.readErr != nil {
			break
		}
		if response := t.enter(t.request[4:]); response == nil {
			t.unread = t.request
		} else {
			prefix := binary.BigEndian.AppendUint32(nil, uint32(len(response)))
			_, _ = t.Write(append(prefix, response...)) // if the client has gone, the next receive fails
		}
	}
	n := copy(p, t.unread)
	t.unread = t.unread[n:]
	return n, t.readErr
}

// receive reads the next packet from the channel into t.request.
func (t *turnstile) receive() error {
	var head [4]byte
	if _, err := io.ReadFull(t.channel, head[:]); err != nil {
		return err
	}
	length := binary.BigEndian.Uint32(head[:])
	if length < 5 || length > maxPacket { // at least a kind and an ID
		return dfs.Errorf(dfs.Invalid, "a packet of %d bytes is not possible; send 5 to %d", length, maxPacket)
	}
	t.request = append(t.request[:0], head[:]...)
	t.request = slices.Grow(t.request, int(length))[:4+length]
	_, err := io.ReadFull(t.channel, t.request[4:])
	return err
}

// Write implements io.Writer. It collects a whole response, sends it, and releases the lock.
func (t *turnstile) Write(p []byte) (int, error) {
	t.response = append(t.response, p...)
	if len(t.response) < 4 || len(t.response)-4 < int(binary.BigEndian.Uint32(t.response)) {
		return len(p), nil // the response is not complete yet
	}
	t.leave(t.response[4:])
	_, err := t.channel.Write(t.response)
	t.response = t.response[:0]
	<-t.lock
	return len(p), err
}

// Close implements io.Closer. The channel stays open for the exit status.
func (t *turnstile) Close() error { return nil }

// between runs do with the lock held. It does nothing while a request is being served.
func (t *turnstile) between(do func()) {
	select {
	case t.lock <- struct{}{}:
		do()
		<-t.lock
	default:
	}
}

// version returns the response to init. The library's own response would not announce fsync.
func version() packet {
	response := packet{kindVersion, 0, 0, 0, 3} // version 3, in four bytes
	extensions := []struct{ Name, Version string }{
		{"posix-rename@openssh.com", "1"}, {"statvfs@openssh.com", "2"}, {"hardlink@openssh.com", "1"}, {fsync, "1"},
	}
	for _, extension := range extensions {
		response = append(response, ssh.Marshal(extension)...)
	}
	return response
}

// statusOf is the response to a request that has ended with err, which may be nil.
func statusOf(request packet, err error) packet {
	var status struct {
		Code              uint32
		Message, Language string
	}
	if err != nil {
		refused := rejectionOf(err)
		code := sftp.ErrSSHFxFailure
		errors.As(refused, &code) // takes the status out of the rejection, as the library does
		status.Code, status.Message = uint32(code), refused.Error()
	}
	return slices.Concat(packet{kindStatus}, request[1:5], ssh.Marshal(status)) // with the request's ID
}
