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

	maxFingerprint = 16 // digits of the fingerprint of a master key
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
		cleanDisk(&vitals.Disks[i])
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
	// The reason is never cleared. It is shown only while the state says that the DataNode takes no chunks, and the
	// state may still say so after a heartbeat has said otherwise.
	if request.Unwritable {
		k.reason = wordOrEmpty(request.Reason)
	}
}

// cleanDisk makes the report of a disk fit to be shown.
func cleanDisk(d *health.Disk) {
	d.Dir = printable(d.Dir, maxDir)
	d.Reason = wordOrEmpty(d.Reason)
	d.Encryption = cleanEncryption(d.Encryption)
	d.Kind = wordOrEmpty(d.Kind)
	d.DrainProblem = printable(d.DrainProblem, maxSentence)
	d.LoadedPercent = min(max(d.LoadedPercent, 0), 100)
	d.ScrubbedPercent = min(max(d.ScrubbedPercent, 0), 100)
	d.ToBalance = max(0, d.ToBalance)
	if len(d.FileSystem) > maxFileSystem || strings.Trim(d.FileSystem, "0123456789abcdef") != "" {
		d.FileSystem = ""
	}
}

// cleanServer returns a copy of a server's report that is fit to be shown, and shares no memory with the request.
// The decoder has already bounded the lengths of the lists.
func cleanServer(report *health.Server) *health.Server {
	if report == nil {
		return nil
	}
	clean := &health.Server{
		Dir:             printable(report.Dir, maxDir),
		Encryption:      cleanEncryption(report.Encryption),
		NameNodeProblem: printable(report.NameNodeProblem, maxSentence),
		Voters:          max(0, report.Voters),
		Level:           report.Level,
		KeptOut:         report.KeptOut,
		StateLimit:      max(0, report.StateLimit),
		Free:            max(0, report.Free),
		TurnedAway:      max(0, report.TurnedAway),
	}
	if _, err := dfs.ParseNodeID(report.NameNode); err == nil {
		clean.NameNode = strings.Clone(report.NameNode)
	}
	for _, host := range report.Unresolved {
		clean.Unresolved = append(clean.Unresolved, printable(host, maxSentence))
	}
	if s3 := report.S3; s3 != nil {
		clean.S3 = &health.Requests{Latency: slices.Clone(s3.Latency), ClientErrors: s3.ClientErrors, ServerErrors: s3.ServerErrors}
	}
	if report.Settings != nil {
		clean.Settings = new(health.LocalSettings)
		for _, v := range report.Settings.Values {
			if key, err := clusterconfig.Lookup(v.Key); err == nil { // unknown settings are dropped
				key.Declare(clean.Settings, strings.Clone(v.Value))
			}
		}
	}
	for _, g := range report.Gateways {
		if !slices.Contains([]string{"s3", "webdav", "sftp"}, g.Protocol) {
			continue
		}
		g = health.Gateway{
			Protocol: strings.Clone(g.Protocol), URL: printable(g.URL, maxSentence),
			Region: printable(g.Region, maxDir), Problem: printable(g.Problem, maxSentence),
		}
		scheme, _, _ := strings.Cut(g.URL, "://")
		if !slices.Contains([]string{"http", "https", "sftp"}, scheme) { // a web page may show the URL as a link
			g.URL = ""
		}
		clean.Gateways = append(clean.Gateways, g)
	}
	for _, c := range report.Certificates {
		c.File, c.NotAfter = printable(c.File, maxDir), c.NotAfter.UTC()
		if c.NotAfter.Year() > maxYear { // a certificate that never expires
			c.NotAfter = time.Date(maxYear, 1, 1, 0, 0, 0, 0, time.UTC)
		}
		if c.NotAfter.Year() >= 1970 {
			clean.Certificates = append(clean.Certificates, c)
		}
	}
	return clean
}

// cleanEncryption returns a report that is fit to be shown. It returns the zero value for an unknown method.
func cleanEncryption(report health.Encryption) health.Encryption {
	if !report.Encrypted() && report.Method != health.Plain {
		return health.Encryption{}
	}
	report.Method = strings.Clone(report.Method)
	report.Key = printable(report.Key, maxFingerprint)
	report.KeyFileProblem = printable(report.KeyFileProblem, maxSentence)
	report.CopyProblem = printable(report.CopyProblem, maxSentence)
	return report
}

// printable returns the first limit bytes of a text in printable form. It copies them, so that the request's memory
// is not retained.
func printable(text string, limit int) string {
	return strings.Clone(dfs.Printable(text[:min(len(text), limit)]))
}

// wordOrEmpty returns reason if it is one short lower-case word, and else "".
func wordOrEmpty(reason string) string {
	if len(reason) > maxReason || strings.Trim(reason, "abcdefghijklmnopqrstuvwxyz_") != "" {
		return ""
	}
	return reason
}

// Describe adds what probes and heartbeats have shown of a DataNode to its entry in the cluster's status.
func (c *DataNodeContacts) Describe(node *health.DataNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[dfs.NodeID(node.ID)]
	if k == nil {
		return
	}
	node.Version, node.ClockOffset = k.version, k.skew.Seconds()
	// A DataNode that has sent no heartbeat since the leader lost it has probably stopped, and is not "unreachable".
	if k.heard.After(k.lost) {
		node.Unreachable = k.problem
	}
	stillSending := time.Since(k.heard) < c.suspectAfter
	node.Refused = stillSending && (k.rejection != nil || k.outdated)
	node.Outdated = node.Refused && k.outdated
	if !node.Writable {
		node.Reason = k.reason
	}
	if len(k.vitals.Disks) > 0 {
		node.Vitals = k.vitals // safe to share: Heard replaces the list of disks, and never changes it
	}
}

// Show adds a DataNode's version and problems to its entry in the list of DataNodes.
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
		complainers := slices.Sorted(maps.Keys(k.complaints))
		problems = append(problems, listed(complainers)+" cannot reach it")
	}
	if problem := clockProblem(k.skew, c.self.ID); problem != "" {
		problems = append(problems, problem)
	}
	info.Problem = strings.Join(problems, "; ")
}
