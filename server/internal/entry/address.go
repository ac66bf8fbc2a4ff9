package entry

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Ports are the ports that a server listens on.
type Ports struct{ HTTP, Raft, Data, S3 int }

const defaultHTTPPort = 8000

// MaxPortBase is the highest base of PortsAt: the four ports from it end at 65535.
const MaxPortBase = 1<<16 - 4

// PortsAt returns the four consecutive ports that begin at base. For base 0 it returns the default ports, which
// are the same as for separate daemons.
func PortsAt(base int) Ports {
	if base == 0 {
		return Ports{HTTP: defaultHTTPPort, Raft: 7000, Data: 9000, S3: 9100}
	}
	return Ports{HTTP: base, Raft: base + 1, Data: base + 2, S3: base + 3}
}

// HostPort returns the address HOST:PORT.
func HostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// ParseHost accepts a name or an IP address without a port, which others could dial.
func ParseHost(text string) (string, error) {
	host := strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	ip, ipErr := netip.ParseAddr(host)
	hasPortOrScheme := ipErr != nil && strings.Contains(host, ":") // only an IPv6 address may contain a colon
	_, err := dfs.ParseHostPort(HostPort(host, 1))                 // any port will do to validate the host
	if err != nil || hasPortOrScheme {
		return "", dfs.Errorf(dfs.Invalid, "%.120q is not a host: give a name or an IP address, without scheme and port", text)
	}
	if ip.IsUnspecified() || ip.IsMulticast() {
		return "", dfs.Errorf(dfs.Invalid, "nobody can connect to %s: give a name or an address of this machine", host)
	}
	return host, nil
}

// Peer is a server that is known by the address of its NameNode.
type Peer struct {
	Host string
	Port int
}

// ParsePeer reads HOST, HOST:PORT or https://HOST:PORT.
func ParsePeer(text string) (Peer, error) {
	p := Peer{Host: strings.TrimPrefix(text, "https://"), Port: defaultHTTPPort}
	if host, port, err := net.SplitHostPort(p.Host); err == nil {
		number, err := strconv.Atoi(port)
		if err != nil || number < 1 || number > MaxPortBase {
			return p, dfs.Errorf(dfs.Invalid, "%.120q is not a server: write HOST, or HOST:PORT with the port of its NameNode", text)
		}
		p = Peer{host, number}
	}
	var err error
	p.Host, err = ParseHost(p.Host)
	return p, err
}

// URL returns the base URL of the peer's NameNode.
func (p Peer) URL() string { return "https://" + HostPort(p.Host, p.Port) }

// RaftAddr returns the peer's Raft address, assuming that its ports are laid out as by PortsAt.
func (p Peer) RaftAddr() string {
	if p.Port == defaultHTTPPort {
		return HostPort(p.Host, PortsAt(0).Raft)
	}
	return HostPort(p.Host, PortsAt(p.Port).Raft)
}

// ID derives an ID from the address, so that machines which join at once choose different ones.
// The ID is the IP address or the first label of the host name, followed by "-PORT" unless the port is the default.
// If that ID is in taken, "_2", "_3" and so on is appended.
func (p Peer) ID(taken []string) dfs.NodeID {
	name := p.Host
	if _, err := netip.ParseAddr(name); err != nil {
		name, _, _ = strings.Cut(name, ".")
	}
	name = strings.TrimLeft(strings.ReplaceAll(name, ":", "-"), "-_")
	name = name[:min(len(name), dfs.MaxNodeIDLength-12)] // leaves space for the port and a number
	if name == "" {
		name = "server"
	}
	if p.Port != defaultHTTPPort {
		name += "-" + strconv.Itoa(p.Port)
	}
	id := name
	for n := 2; slices.Contains(taken, id); n++ {
		id = fmt.Sprintf("%s_%d", name, n)
	}
	return dfs.NodeID(id)
}

// HostTowards returns the address of this machine on its route to a NameNode. It sends nothing.
func HostTowards(baseURL string) (string, error) {
	_, address, _ := strings.Cut(baseURL, "://")
	conn, err := net.Dial("udp", address)
	if err != nil {
		return "", fmt.Errorf("there is no route to %s: %w", baseURL, err)
	}
	return dfs.HostOf(conn.LocalAddr().String()), conn.Close()
}

// IsForeignIP tells whether a host is an IP address that no interface of this machine has.
func IsForeignIP(host string) bool {
	ip := net.ParseIP(host)
	own, err := net.InterfaceAddrs()
	if ip == nil || ip.IsLoopback() || err != nil {
		return false
	}
	return !slices.ContainsFunc(own, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}

// DefaultHost returns an IP address of this machine. It prefers the interface with the default route, and then
// IPv4. It skips the addresses in except, and falls back on loopback.
func DefaultHost(except ...string) string {
	routes, _ := os.ReadFile("/proc/net/route") // without it any interface will do
	interfaces, _ := net.Interfaces()
	best, highest := "127.0.0.1", 0
	for _, iface := range interfaces {
		if iface.Flags&net.FlagUp == 0 {
			continue
		}
		addresses, _ := iface.Addrs()
		for _, address := range addresses {
			network, ok := address.(*net.IPNet)
			if !ok || !network.IP.IsGlobalUnicast() || slices.Contains(except, network.IP.String()) {
				continue
			}
			rank := 1
			if network.IP.To4() != nil {
				rank++
			}
			if strings.Contains(string(routes), "\n"+iface.Name+"\t00000000\t") { // it has the default route
				rank += 2
			}
			if rank > highest {
				best, highest = network.IP.String(), rank
			}
		}
	}
	return best
}
