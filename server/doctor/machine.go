package doctor

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/network"
)

// wantedFiles is the limit of open files at which a daemon accepts its maximum of 10,000 connections. A daemon uses at
// most half of the limit for connections.
const wantedFiles = 20_000

// settings checks that a daemon would start with its settings, and that it has a secret file.
func (e *exam) settings(d *Daemon) {
	switch err := d.Check(); {
	case err != nil:
		e.add("settings", Failed, fmt.Sprintf("%s would not start: %s", d.Name, err), "Fix that. Run `dfs doctor` as the user of the daemon, or as root.")
	case d.SecretFile == "":
		e.add("secret", Warning, d.Name+" has no secret file, so it serves only this machine, or everyone with -insecure.",
			"Create one with `dfs secret new`, as described in docs/security.md, and set secret-file.")
	default:
		e.ok("secret", "%s has a valid secret file, %s, which no other user can read.", d.Name, d.SecretFile)
	}
}

// ports checks the addresses that a daemon listens on. It never takes their ports, since the daemon may be starting
// just now: it listens on port 0 of the host, and then dials the address to see whether it is in use.
func (e *exam) ports(ctx context.Context, d *Daemon) {
	for _, address := range d.Listen {
		host, port, err := net.SplitHostPort(address)
		if err == nil {
			err = tryListen(ctx, host)
		}
		inUseAdvice := "`ss -ltnp sport = :" + port + "` shows which process uses it. Stop that, or choose another port."
		switch {
		case err != nil:
			e.add("ports", Failed, fmt.Sprintf("%s cannot listen on %s: %s", d.Name, address, err), "Choose an address of this machine; `ip address` lists them.")
		case dial(ctx, address) != nil:
			e.ok("ports", "%s is free for %s.", address, d.Name)
		case e.runs(d.ID):
			e.ok("ports", "%s is in use, and %s is running.", address, d.Name)
		case e.Status == nil || d.ID == "": // no way to tell whether it is the daemon
			e.add("ports", Warning, fmt.Sprintf("%s is in use, which is expected only if %s is running.", address, d.Name), inUseAdvice)
		default:
			e.add("ports", Failed, fmt.Sprintf("%s is in use, and the cluster has no contact with %s.", address, d.Name), inUseAdvice)
		}
	}
}

// tryListen listens on any free port of host, and closes it again.
func tryListen(ctx context.Context, host string) error {
	listener, err := network.Listen(ctx, network.FromContext(ctx), net.JoinHostPort(host, "0"))
	if err != nil {
		return err
	}
	return listener.Close()
}

func dial(ctx context.Context, address string) error {
	connection, err := network.Dial(ctx, network.FromContext(ctx), &net.Dialer{Timeout: timeout}, address)
	if err != nil {
		return err
	}
	return connection.Close()
}

// runs tells whether the cluster hears from a daemon.
func (e *exam) runs(id string) bool {
	if e.Status == nil {
		return false
	}
	isNameNode := func(n health.NameNode) bool { return n.ID == id && n.Reachable }
	isDataNode := func(n health.DataNode) bool { return n.ID == id && n.State != "down" }
	return slices.ContainsFunc(e.Status.NameNodes, isNameNode) || slices.ContainsFunc(e.Status.DataNodes, isDataNode)
}

// openFiles checks the hard limit of open files, because a Go program raises its soft limit to that.
func (e *exam) openFiles() {
	var limit syscall.Rlimit
	switch err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); {
	case err != nil:
		e.add("ulimit", Warning, "The limit of open files cannot be read: "+err.Error(), "Check `ulimit -Hn`.")
	case limit.Max < wantedFiles:
		e.add("ulimit", Warning, fmt.Sprintf("A daemon started from here may open %d files, and accepts half as many connections.", limit.Max),
			"Raise nofile to 65536 in /etc/security/limits.conf, or use the packaged systemd units, which do that.")
	default:
		e.ok("ulimit", "A daemon started from here may open %d files.", limit.Max)
	}
}

// hosts returns the hosts in the addresses of this machine's daemons and of the cluster's, sorted and each once.
func (e *exam) hosts() []string {
	hosts := make(map[string]bool)
	for _, d := range e.Daemons {
		for _, address := range d.Addresses {
			hosts[dfs.HostOf(address)] = true
		}
	}
	for _, p := range e.peers() {
		hosts[dfs.HostOf(p.address)] = true
	}
	delete(hosts, "")
	return slices.Sorted(maps.Keys(hosts))
}

// lookup is the result of the forward and the reverse DNS lookup of a host.
type lookup struct {
	addresses []string
	err       error
	loopback  bool // all addresses are loopback addresses
	reverseOK bool // one of the addresses has a reverse entry that resolves to that address again
}

func (e *exam) lookUp(ctx context.Context, host string) (l lookup) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if l.addresses, l.err = e.Resolver.LookupHost(ctx, host); l.err != nil {
		return l
	}
	l.loopback = true
	for _, address := range l.addresses {
		ip, _ := netip.ParseAddr(address) // the zero Addr is no loopback
		if !ip.IsLoopback() {
			l.loopback = false
		}
		if address == host { // the host is an IP address, so it has no DNS entry that could be stale
			l.reverseOK = true
			continue
		}
		names, _ := e.Resolver.LookupAddr(ctx, address) // an error counts as no reverse entry
		for _, name := range names {
			again, _ := e.Resolver.LookupHost(ctx, name)
			if slices.Contains(again, address) {
				l.reverseOK = true
			}
		}
	}
	return l
}

// names checks that the hosts of all daemons resolve, forward and reverse.
func (e *exam) names(ctx context.Context) {
	hosts := e.hosts()
	lookups := make([]lookup, len(hosts))
	var looking sync.WaitGroup
	for i, host := range hosts {
		looking.Go(func() { lookups[i] = e.lookUp(ctx, host) })
	}
	looking.Wait()
	spansMachines := slices.ContainsFunc(lookups, func(l lookup) bool { return l.err == nil && !l.loopback })
	before := len(e.found)
	for i, l := range lookups {
		switch host := hosts[i]; {
		case l.err != nil:
			e.add("names", Failed, fmt.Sprintf("%s does not resolve on this machine: %s", host, l.err), "Add it to DNS or /etc/hosts; `getent hosts "+host+"` tests it.")
		case l.loopback && spansMachines:
			e.add("names", Warning, fmt.Sprintf("%s is %s here, which other machines cannot use.", host, l.addresses[0]),
				"Give it the address of this machine in /etc/hosts; otherwise a daemon that listens on that name is unreachable.")
		case !l.reverseOK && !l.loopback:
			e.add("names", Warning, fmt.Sprintf("%s, the address of %s, has no matching reverse DNS entry.", l.addresses[0], host),
				"DFS-Go needs none, but it may be a stale entry: compare `getent hosts "+l.addresses[0]+"` with `getent hosts "+host+"`.")
		}
	}
	if len(hosts) > 0 && len(e.found) == before {
		e.ok("names", "All host names resolve, forward and reverse.")
	}
}
