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
func (e *evaluator) either(servers, daemons string) string {
	if e.Servers {
		return servers
	}
	return daemons
}

// moreMachines returns the advice for a cluster that lacks machines. If some DataNodes do not respond, it suggests
// bringing them back, even if none of their chunks is needed. Otherwise it returns addMachine for a cluster of
// servers, and forDaemons for separate daemons.
func (e *evaluator) moreMachines(forDaemons string) string {
	var unresponsive []string
	for _, n := range e.DataNodes {
		if !n.responds() && n.Service != "drained" {
			unresponsive = append(unresponsive, n.ID)
		}
	}
	if len(unresponsive) == 0 {
		return e.either(addMachine, forDaemons)
	}
	slices.SortFunc(unresponsive, compareNames)
	return fmt.Sprintf("Bring back %s, or add %s.", listed(unresponsive),
		e.either("a machine: `dfs admin token` prints a token for `dfs server --join TOKEN`", "a DataNode with `dfs datanode` on another machine"))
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

// ofDataNode returns the process that runs a DataNode.
func (e *evaluator) ofDataNode(n *DataNode) process {
	p := process{role: "datanode", id: n.ID, host: hostOf(n.ID, n.URL)}
	if n.Server != nil {
		p.server, p.dir = n.ID, n.Server.Dir
	} else if e.Servers && !e.isSeparateDaemon(n) { // a server whose report has not arrived
		p.server = n.ID
	}
	for _, s := range e.servers {
		if s.DataNode == n && p.server != "" {
			p.silence = e.silenceOf(s.NameNode)
		}
	}
	return p
}

// ofNameNode returns the process that runs a NameNode.
func (e *evaluator) ofNameNode(n *NameNode) process {
	p := process{role: "namenode", id: n.ID, host: hostOf(n.ID, n.URL), silence: e.silenceOf(n)}
	for _, s := range e.servers {
		if s.NameNode != n {
			continue
		}
		if s.DataNode != nil { // a server's name and directory are known through its DataNode
			dataNode := e.ofDataNode(s.DataNode)
			p.server, p.dir = dataNode.server, dataNode.dir
		} else if e.Servers {
			p.server = s.Name
		}
	}
	return p
}

// isSeparateDaemon tells whether a DataNode that has no Server report is known to be a separate daemon. The report
// could also be missing because no heartbeat has arrived, or because the DataNode's version sends none. So the
// DataNode must have reported its disks, and another DataNode of the same version must have a Server report.
func (e *evaluator) isSeparateDaemon(n *DataNode) bool {
	isServerOfSameVersion := func(other DataNode) bool { return other.Server != nil && other.Version == n.Version }
	return len(n.Disks) > 0 && slices.ContainsFunc(e.DataNodes, isServerOfSameVersion)
}

// either returns the advice for a server, or that for a separate daemon.
func (p process) either(server, daemon string) string {
	if p.server != "" {
		return server
	}
	return daemon
}

// name returns the subject for a sentence about the process, like "Server host1" or "DataNode dn1".
func (p process) name() string {
	switch {
	case p.server != "":
		return "Server " + p.server
	case p.role == "namenode":
		return "NameNode " + p.id
	}
	return "DataNode " + p.id
}

// unit returns the name of the process's systemd unit.
func (p process) unit() string { return p.either("dfs", "dfs-"+p.role) }

// mayLackUnit tells whether the process is a separate daemon with a loopback address. Such a daemon
// is usually started by hand or by a script, so no advice about it names systemd.
func (p process) mayLackUnit() bool {
	ip, _ := netip.ParseAddr(p.host) // a name gives the zero address, which is no loopback address
	return p.server == "" && (p.host == "localhost" || ip.IsLoopback())
}

// log says where to read the log of the process.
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

// startAdvice returns the advice for a process that does not respond.
func (p process) startAdvice() string {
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

// df returns the df command for dirs. It leaves out unknown ("") directories, so it may show all file systems.
func df(option string, dirs ...string) string {
	command := "df " + option
	for _, dir := range dirs {
		if dir != "" {
			command += " " + shellWord(dir)
		}
	}
	return "`" + command + "`"
}
