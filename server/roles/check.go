package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/gateway/sftp"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// checkTimeout bounds the check of one daemon: a disk may hang.
const checkTimeout = 30 * time.Second

// Check returns the error with which the daemon would refuse to start, and changes nothing. It misses a port or a
// directory that another process is using, and problems that only the cluster knows of. Errors: *arguments.Error.
func (d Description) Check() error {
	checked := make(chan error, 1)
	go func() { // if a disk hangs, this goroutine is abandoned
		checked <- cmp.Or(d.CheckRole(), checkLocal(d.Listen), CheckOverlap(d))
	}()
	select {
	case err := <-checked:
		return d.Flags.Locate(err)
	case <-time.After(checkTimeout):
		return d.Flags.Locate(fmt.Errorf("the files of the %s could not be read within %s; a disk may be unresponsive", d.Role, checkTimeout))
	}
}

// checkLocal refuses an address of another machine. It listens on port 0 of each host, and leaves the real ports
// alone: the daemon may be running or starting.
func checkLocal(addresses []string) error {
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address) // checkListen has validated the address
		if host == "" {
			continue
		}
		listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", net.JoinHostPort(host, "0"))
		if err == nil {
			err = listener.Close()
		}
		if err != nil {
			return fmt.Errorf("cannot listen on %s: %w; choose an address of this machine", address, err)
		}
	}
	return nil
}

// CheckOverlap refuses daemons of one machine that need the same port or the same directory.
// Errors: *arguments.Error.
func CheckOverlap(daemons ...Description) error {
	var addresses, dirs []string
	for _, d := range daemons {
		for _, address := range d.Listen {
			if i := slices.IndexFunc(addresses, func(other string) bool { return samePort(address, other) }); i >= 0 {
				return arguments.Errorf("the addresses %s and %s are the same port; change one of them", addresses[i], address)
			}
			addresses = append(addresses, address)
		}
		for _, dir := range d.Dirs {
			if slices.Contains(dirs, Resolve(dir)) {
				return arguments.Errorf("the directory %s is given twice; each daemon and each disk needs its own", dir)
			}
			dirs = append(dirs, Resolve(dir))
		}
	}
	return nil
}

// samePort tells whether two listen addresses collide. Port 0 never collides. An address without a host
// collides with every host.
func samePort(a, b string) bool {
	x, errX := net.ResolveTCPAddr("tcp", a)
	y, errY := net.ResolveTCPAddr("tcp", b)
	if errX != nil || errY != nil || x.Port == 0 || x.Port != y.Port {
		return false
	}
	isWildcard := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	return isWildcard(x.IP) || isWildcard(y.IP) || x.IP.Equal(y.IP)
}

// Resolve returns the absolute path of a directory without symbolic links, as far as that is known.
func Resolve(dir string) string {
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		return target
	}
	return dir
}

// CheckAuditFile refuses an audit file that cannot be written. The daemon creates the directories createdAtStart
// and their parents, so the file may be in one of those even if it does not exist yet.
func CheckAuditFile(flag, name string, createdAtStart ...string) error {
	if name == "" {
		return nil
	}
	err := owner.CanUseFile(name)
	if err == nil {
		return nil
	}
	withinAuditDir := func(dir string) bool {
		return strings.HasPrefix(Resolve(dir)+"/", Resolve(filepath.Dir(name))+"/")
	}
	if errors.Is(err, fs.ErrNotExist) && slices.ContainsFunc(createdAtStart, withinAuditDir) {
		return nil
	}
	return fmt.Errorf("%s cannot be written: %w", flag, err)
}

// Check returns the error with which Open would fail, as far as that can be known without asking the cluster.
func (p *Protocols) Check() error {
	gateway := &p.Gateway
	if gateway.CertFile != "" {
		if _, err := edge.LoadCertFiles(gateway.CertFile, gateway.KeyFile); err != nil {
			return err
		}
	}
	if p.SFTP != "" {
		if err := sftp.CheckHostKey(p.SFTPConfig.HostKeyFile); err != nil {
			return fmt.Errorf("--sftp-host-key must name a private SSH key without a passphrase, or a place where one can be created: %w", err)
		}
	}
	// Only a cluster with a secret serves HTTPS.
	secured := slices.ContainsFunc(gateway.Client.NameNodes, func(url string) bool { return strings.HasPrefix(url, "https:") })
	if p.S3 != "" && secured && gateway.Client.Credential == "" {
		return errors.New("--s3 needs a credential to verify signatures: give the gateway --secret-file, or a key with admin or own in DFS_KEY_FILE")
	}
	return CheckAuditFile("--audit-file", gateway.AuditFile)
}
