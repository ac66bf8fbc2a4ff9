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

// wantedFiles is what a daemon needs for all its 10,000 connections: it takes half of its files for them.
const wantedFiles = 20_000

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
			var listener net.Listener
			if listener, err = network.Listen(ctx, network.FromContext(ctx), net.JoinHostPort(host, "0")); err == nil {
				err = listener.Close()
			}
		}
		who := "`ss -ltnp sport = :" + port + "` shows which process uses it. Stop that, or choose another port."
		switch {
		case err != nil:
			e.add("ports", Failed, fmt.Sprintf("%s cannot listen on %s: %s", d.Name, address, err), "Choose an address of this machine; `ip address` lists them.")
		case dial(ctx, address) != nil:
			e.ok("ports", "%s is free for %s.", address, d.Name)
		case e.runs(d.ID):
			e.ok("ports", "%s is in use, and %s is running.", address, d.Name)
		case e.Status == nil || d.ID == "": // no way to tell whether it is the daemon
			e.add("ports", Warning, fmt.Sprintf("%s is in use, which is expected only if %s is running.", address, d.Name), who)
		default:
			e.add("ports", Failed, fmt.Sprintf("%s is in use, and the cluster has no contact with %s.", address, d.Name), who)
		}
	}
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
	return e.Status != nil && (slices.ContainsFunc(e.Status.NameNodes, func(n health.NameNode) bool { return n.ID == id && n.Reachable }) ||
		slices.ContainsFunc(e.Status.DataNodes, func(n health.DataNode) bool { return n.ID == id && n.State != "down" }))
}

// openFiles looks at the hard limit, to which a Go program raises its own.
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

// hosts are those of all daemons that are known.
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

// lookup is what is known of a host, both ways.
type lookup struct {
	addresses []string
	err       error
	local     bool // all addresses are those of loopback
	back      bool // one of them has a name that leads to it again
}

func (e *exam) lookUp(ctx context.Context, host string) (l lookup) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if l.addresses, l.err = e.Resolver.LookupHost(ctx, host); l.err != nil {
		return l
	}
	l.local = true
	for _, address := range l.addresses {
		ip, _ := netip.ParseAddr(address) // the zero Addr is no loopback
		l.local = l.local && ip.IsLoopback()
		if address == host { // it is no name, so no entry of it can be stale
			l.back = true
			continue
		}
		names, _ := e.Resolver.LookupAddr(ctx, address) // without any there is no way back
		for _, name := range names {
			again, _ := e.Resolver.LookupHost(ctx, name)
			l.back = l.back || slices.Contains(again, address)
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
	// spread means that some host is not loopback, so that the cluster spans machines.
	spread := slices.ContainsFunc(lookups, func(l lookup) bool { return l.err == nil && !l.local })
	before := len(e.found)
	for i, l := range lookups {
		switch host := hosts[i]; {
		case l.err != nil:
			e.add("names", Failed, fmt.Sprintf("%s does not resolve on this machine: %s", host, l.err), "Add it to DNS or /etc/hosts; `getent hosts "+host+"` tests it.")
		case l.local && spread:
			e.add("names", Warning, fmt.Sprintf("%s is %s here, which other machines cannot use.", host, l.addresses[0]),
				"Give it the address of this machine in /etc/hosts; otherwise a daemon that listens on that name is unreachable.")
		case !l.back && !l.local:
			e.add("names", Warning, fmt.Sprintf("%s, the address of %s, has no matching reverse DNS entry.", l.addresses[0], host),
				"DFS-Go needs none, but it may be a stale entry: compare `getent hosts "+l.addresses[0]+"` with `getent hosts "+host+"`.")
		}
	}
	if len(hosts) > 0 && len(e.found) == before {
		e.ok("names", "All host names resolve, forward and reverse.")
	}
}
