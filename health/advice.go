package health

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
)

// addMachine is how a cluster of servers gets another NameNode or DataNode.
const addMachine = "Add a machine: `dfs admin token` prints a token for `dfs server --join TOKEN`."

// either returns the advice for a cluster of servers, or that for separate daemons.
func (j *evaluator) either(servers, daemons string) string {
	if j.Servers {
		return servers
	}
	return daemons
}

// moreMachines returns the advice for a cluster that lacks machines. It first suggests bringing back the DataNodes
// that do not respond, even if none of their chunks is needed. If all respond, a cluster of separate daemons gets
// the text forDaemons.
func (j *evaluator) moreMachines(forDaemons string) string {
	var unresponsive []string
	for _, n := range j.DataNodes {
		if !n.responds() && n.Service != "drained" {
			unresponsive = append(unresponsive, n.ID)
		}
	}
	if len(unresponsive) == 0 {
		return j.either(addMachine, forDaemons)
	}
	slices.SortFunc(unresponsive, compareNames)
	return fmt.Sprintf("Bring back %s, or add %s.", listed(unresponsive),
		j.either("a machine: `dfs admin token` prints a token for `dfs server --join TOKEN`", "a DataNode with `dfs datanode` on another machine"))
}

// process is what runs a NameNode or a DataNode: a server (`dfs server`, with all roles), or a separate daemon. Its
// methods word the advice about the node, since the commands differ between the two.
type process struct {
	role   string // namenode or datanode
	id     string // of the node
	host   string
	server string // its name; "" for a separate daemon
	dir    string // of the server; "" if unknown

	silence silence // why the NameNode on its machine does not respond, if that is known
}

func (j *evaluator) ofDataNode(n *DataNode) process {
	p := process{role: "datanode", id: n.ID, host: hostOf(n.ID, n.URL)}
	if n.Server != nil {
		p.server, p.dir = n.ID, n.Server.Dir
	} else if j.Servers && !j.runsApart(n) {
		p.server = n.ID
	}
	for _, s := range j.servers {
		if s.DataNode == n && p.server != "" {
			p.silence = j.silenceOf(s.NameNode)
		}
	}
	return p
}

func (j *evaluator) ofNameNode(n *NameNode) process {
	p := process{role: "namenode", id: n.ID, host: hostOf(n.ID, n.URL), silence: j.silenceOf(n)}
	for _, s := range j.servers {
		switch {
		case s.NameNode != n: // another server
		case s.DataNode != nil:
			beside := j.ofDataNode(s.DataNode)
			p.server, p.dir = beside.server, beside.dir
		case j.Servers:
			p.server = s.Name
		}
	}
	return p
}

// runsApart tells whether a DataNode without a Server report, in a cluster of servers, is known to be a separate
// daemon: it has reported its disks, and other DataNodes of the same version do send a Server report.
func (j *evaluator) runsApart(n *DataNode) bool {
	describes := func(other DataNode) bool { return other.Server != nil && other.Version == n.Version }
	return len(n.Disks) > 0 && slices.ContainsFunc(j.DataNodes, describes)
}

// either returns the advice for a server, or that for a separate daemon.
func (p process) either(server, daemon string) string {
	if p.server != "" {
		return server
	}
	return daemon
}

// name begins a sentence about the whole server, or the daemon.
func (p process) name() string {
	switch {
	case p.server != "":
		return "Server " + p.server
	case p.role == "namenode":
		return "NameNode " + p.id
	}
	return "DataNode " + p.id
}

func (p process) unit() string { return p.either("dfs", "dfs-"+p.role) }

// mayLackUnit tells whether it is a separate daemon that only its own machine reaches. Such a daemon
// is usually started by hand or by a script, so no advice about it names systemd.
func (p process) mayLackUnit() bool {
	ip, _ := netip.ParseAddr(p.host) // a name gives the zero address, which is no loopback address
	return p.server == "" && (p.host == "localhost" || ip.IsLoopback())
}

func (p process) log() string {
	if p.mayLackUnit() {
		return "the log of " + p.id
	}
	return "`journalctl -u " + p.unit() + " -n 20`"
}

// systemctl is the command to start, stop or restart the process.
func (p process) systemctl(verb string) string {
	if p.mayLackUnit() {
		return "the command that " + verb + "s " + p.id
	}
	return "`systemctl " + verb + " " + p.unit() + "`"
}

// start returns the advice for a process that does not respond.
func (p process) start() string {
	if p.silence.advice != "" {
		return p.silence.advice
	}
	if p.mayLackUnit() {
		return fmt.Sprintf("Find the cause in %s. If it has stopped, start it again with the same flags.", p.log())
	}
	return fmt.Sprintf("On %s, find the cause with %s. If it has stopped, run %s; otherwise check its network.", p.host, p.log(), p.systemctl("start"))
}

// setting names one of the node's settings, and where it is written.
func (p process) setting(name string) string {
	file := path.Join(p.dir, "config.yaml")
	return p.either(fmt.Sprintf("%s under %s in %s", name, p.role, file), "-"+name)
}

// removal is the command that makes the cluster forget the node, or its whole server.
func (p process) removal() string {
	switch {
	case p.server != "":
		return "`dfs admin server remove " + p.server + "`"
	case p.role == "namenode":
		return "`dfs admin remove " + p.id + "`"
	}
	return "`dfs admin forget " + p.id + "`"
}

// replaceServer is the advice for a server that may never come back.
func (p process) replaceServer() string {
	return fmt.Sprintf("If %s is permanently lost, add another machine if fewer than three would remain, and run %s.", p.server, p.removal())
}

// df is the command that shows the file systems of directories, or all if those are unknown.
func df(option string, dirs ...string) string {
	command := "df " + option
	for _, dir := range dirs {
		if dir != "" {
			command += " " + shellWord(dir)
		}
	}
	return "`" + command + "`"
}
