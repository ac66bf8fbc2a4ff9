package leader

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxYear       = 9000 // JSON has years of four digits
	maxReason     = 20   // bytes of the word why a DataNode takes no chunks
	maxFileSystem = 32   // hexadecimal digits of the ID of a file system
	maxDir        = 200  // bytes of the name of a data directory that are kept
	maxSentence   = 300  // bytes of a gateway's URL, or of a problem, that are kept

	maxFingerprint = 16 // digits of that of a master key
)

// Heard keeps the parts of a heartbeat that do not go into the state: why the DataNode takes no chunks, and its
// vitals (the health of its disks and its server). They are shown to users, so invalid values are dropped and long
// texts are cut.
func (c *DataNodeContacts) Heard(request *protocol.HeartbeatRequest) {
	var vitals health.Vitals
	if request.Vitals != nil {
		vitals = *request.Vitals
		vitals.Disks = slices.Clone(vitals.Disks)
		vitals.Server = cleanServer(vitals.Server)
	}
	for i := range vitals.Disks {
		d := &vitals.Disks[i]
		d.Dir, d.Reason = printable(d.Dir, maxDir), word(d.Reason)
		d.Encryption = cleanEncryption(d.Encryption)
		d.Kind, d.DrainProblem = word(d.Kind), printable(d.DrainProblem, maxSentence)
		d.LoadedPercent, d.ScrubbedPercent = min(max(d.LoadedPercent, 0), 100), min(max(d.ScrubbedPercent, 0), 100)
		d.ToBalance = max(0, d.ToBalance)
		if len(d.FileSystem) > maxFileSystem || strings.Trim(d.FileSystem, "0123456789abcdef") != "" {
			d.FileSystem = ""
		}
	}
	vitals.Scrub.Started = vitals.Scrub.Started.UTC()
	if vitals.Scrub.Started.Year() < 1970 || vitals.Scrub.Started.Year() > maxYear {
		vitals.Scrub.Started = time.Time{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[request.ID]
	if k == nil {
		return
	}
	k.vitals = vitals
	// A reason is shown while the state says that the DataNode takes no chunks. The state
	// learns later than this that it does again, so the last reason stays.
	if request.Unwritable {
		k.reason = word(request.Reason)
	}
}

// cleanServer returns a copy of what a server says of itself, which is fit to be shown.
// The decoder has bounded its lists.
func cleanServer(said *health.Server) *health.Server {
	if said == nil {
		return nil
	}
	clean := &health.Server{Dir: printable(said.Dir, maxDir), Encryption: cleanEncryption(said.Encryption)}
	clean.NameNodeProblem, clean.Voters = printable(said.NameNodeProblem, maxSentence), max(0, said.Voters)
	clean.Level = said.Level
	clean.KeptOut = said.KeptOut
	clean.StateLimit = max(0, said.StateLimit)
	clean.Free = max(0, said.Free)
	if _, err := dfs.ParseNodeID(said.NameNode); err == nil {
		clean.NameNode = strings.Clone(said.NameNode)
	}
	for _, host := range said.Unresolved {
		clean.Unresolved = append(clean.Unresolved, printable(host, maxSentence))
	}
	clean.TurnedAway = max(0, said.TurnedAway)
	if s3 := said.S3; s3 != nil {
		clean.S3 = &health.Requests{Latency: slices.Clone(s3.Latency), ClientErrors: s3.ClientErrors, ServerErrors: s3.ServerErrors}
	}
	if said.Settings != nil {
		clean.Settings = new(health.LocalSettings)
		for _, v := range said.Settings.Values {
			if key, err := clusterconfig.Lookup(v.Key); err == nil {
				key.Declare(clean.Settings, strings.Clone(v.Value))
			}
		}
	}
	for _, g := range said.Gateways {
		if !slices.Contains([]string{"s3", "webdav", "sftp"}, g.Protocol) {
			continue
		}
		g = health.Gateway{Protocol: strings.Clone(g.Protocol), URL: printable(g.URL, maxSentence), Region: printable(g.Region, maxDir), Problem: printable(g.Problem, maxSentence)}
		scheme, _, _ := strings.Cut(g.URL, "://")
		if !slices.Contains([]string{"http", "https", "sftp"}, scheme) { // a page may link to it
			g.URL = ""
		}
		clean.Gateways = append(clean.Gateways, g)
	}
	for _, c := range said.Certificates {
		c.File, c.NotAfter = printable(c.File, maxDir), c.NotAfter.UTC()
		if c.NotAfter.Year() > maxYear { // as for one that never expires
			c.NotAfter = time.Date(maxYear, 1, 1, 0, 0, 0, 0, time.UTC)
		}
		if c.NotAfter.Year() >= 1970 {
			clean.Certificates = append(clean.Certificates, c)
		}
	}
	return clean
}

// cleanEncryption returns a report that is fit to be shown.
func cleanEncryption(said health.Encryption) health.Encryption {
	if !said.Encrypted() && said.Method != health.Plain {
		return health.Encryption{}
	}
	said.Method, said.Key = strings.Clone(said.Method), printable(said.Key, maxFingerprint)
	said.KeyFileProblem = printable(said.KeyFileProblem, maxSentence)
	said.CopyProblem = printable(said.CopyProblem, maxSentence)
	return said
}

// printable returns the first limit bytes of a text in printable form. It copies them, so that the request's memory
// is not retained.
func printable(text string, limit int) string {
	return strings.Clone(dfs.Printable(text[:min(len(text), limit)]))
}

// word returns reason if it is one short lower-case word, and else "".
func word(reason string) string {
	if len(reason) > maxReason || strings.Trim(reason, "abcdefghijklmnopqrstuvwxyz_") != "" {
		return ""
	}
	return reason
}

// Describe adds what is known of a DataNode to its status.
func (c *DataNodeContacts) Describe(node *health.DataNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[dfs.NodeID(node.ID)]
	if k == nil {
		return
	}
	node.Version, node.ClockOffset = k.version, k.skew.Seconds()
	if k.heard.After(k.lost) { // else it may simply have ended
		node.Unreachable = k.problem
	}
	node.Refused = (k.rejection != nil || k.outdated) && time.Since(k.heard) < c.suspectAfter
	node.Outdated = node.Refused && k.outdated
	if !node.Writable {
		node.Reason = k.reason
	}
	if len(k.vitals.Disks) > 0 {
		node.Vitals = k.vitals // whose list is replaced, never changed
	}
}

// Show adds what is known of a DataNode to what others are told of it.
func (c *DataNodeContacts) Show(info *protocol.NodeInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[info.ID]
	if k == nil {
		return
	}
	info.Version = k.version
	if !info.Writable {
		info.Reason = k.reason
	}
	k.forgetComplaints(time.Now())
	var problems []string
	if k.outdated {
		problems = append(problems, "it is refused, because its version is older than "+dfs.FloorVersion)
	} else if k.problem != "" {
		problems = append(problems, k.problem)
	} else if len(k.complaints) > 0 {
		problems = append(problems, listed(slices.Sorted(maps.Keys(k.complaints)))+" cannot reach it")
	}
	if problem := clockProblem(k.skew, c.self.ID); problem != "" {
		problems = append(problems, problem)
	}
	info.Problem = strings.Join(problems, "; ")
}
