package gateways

import (
	"errors"
	"net"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
)

// SFTP logs in over a connection, which breaks after the lifetime; hangUp ends it earlier.
func SFTP(conn net.Conn, name, key string, lifetime time.Duration, options ...sftp.ClientOption) (session *sftp.Client, hangUp func(), err error) {
	hangUp = func() { _ = conn.Close() } // it may be broken already
	if err := conn.SetDeadline(time.Now().Add(lifetime)); err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	config := &ssh.ClientConfig{User: name, Auth: []ssh.AuthMethod{ssh.Password(key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey()}
	secured, channels, requests, err := ssh.NewClientConn(conn, conn.RemoteAddr().String(), config)
	if err == nil {
		session, err = sftp.NewClient(ssh.NewClient(secured, channels, requests), options...)
	}
	if err != nil {
		hangUp()
		return nil, nil, err
	}
	return session, hangUp, nil
}
