package overview

import (
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/health"
)

// recordFindings records an event for each finding (a problem in the status) that has begun or ended. A finding
// begins once two rounds in a row have seen it. The history says which findings are open, so a new leader goes on
// where the last one stopped.
func (o *Overview) recordFindings(previous, status *health.Status) {
	open := o.history.open()
	before := make(map[topic]bool)
	for _, f := range withRacksAsOne(previous) {
		before[topic{f.Cause, f.Subject}] = true
	}
	for _, f := range withRacksAsOne(status) {
		if before[topic{f.Cause, f.Subject}] {
			o.begin(&f, open)
		}
		delete(open, topic{f.Cause, f.Subject})
	}
	// A server's finding has not ended just because withRacksAsOne has replaced it by that of its rack.
	for _, f := range status.Findings {
		delete(open, topic{f.Cause, f.Subject})
	}
	for _, began := range open { // what is left is no longer in the status
		o.record(health.Event{Kind: health.Ended, Cause: began.Cause, Subject: began.Subject, Message: endOf(began, status)})
	}
}

// begin records that a finding has begun, unless it is open already.
func (o *Overview) begin(f *health.Finding, open map[topic]health.Event) {
	if _, told := open[topic{f.Cause, f.Subject}]; !told {
		o.record(health.Event{Kind: health.Began, Cause: f.Cause, State: f.State, Subject: f.Subject, Message: f.Reason})
	}
}

// endOf returns the message for the end of a finding. The finding that a DataNode is unresponsive also ends when the
// DataNode counts as down, which needs its own message.
func endOf(began health.Event, status *health.Status) string {
	isDown := func(n health.DataNode) bool {
		return n.State == "down" && (n.ID == began.Subject || n.Rack == began.Subject)
	}
	if began.Cause == health.DataNodeSilent && slices.ContainsFunc(status.DataNodes, isDown) {
		return fmt.Sprintf("The cluster no longer waits for %s, which now counts as down.", began.Subject)
	}
	return "No longer so: " + began.Message
}

// withRacksAsOne returns the findings that are worth an event. If no server of a rack responds, one finding for the
// rack replaces those of its servers.
func withRacksAsOne(status *health.Status) []health.Finding {
	ofLostServer := []health.Cause{health.DataNodeSilent, health.DataNodeDown, health.DataNodeHealed}
	findings := slices.Clone(status.Findings)
	for rack, servers := range unresponsiveRacks(status) {
		findings = slices.DeleteFunc(findings, func(f health.Finding) bool {
			return slices.Contains(servers, f.Subject) && slices.Contains(ofLostServer, f.Cause)
		})
		isRackDown := func(f health.Finding) bool { return f.Cause == health.RackDown && f.Subject == rack }
		if !slices.ContainsFunc(findings, isRackDown) {
			reason := fmt.Sprintf("None of the %d servers of rack %s responds.", len(servers), rack)
			findings = append(findings, health.Finding{Cause: health.DataNodeSilent, State: health.Repairing, Subject: rack, Reason: reason})
		}
	}
	return findings
}

// unresponsiveRacks returns the servers of each rack that has several servers, none of which responds. It leaves out
// a rack with a server in maintenance, because the findings of its servers differ.
func unresponsiveRacks(status *health.Status) map[string][]string {
	racks := make(map[string][]string)
	for _, n := range status.DataNodes {
		racks[n.Rack] = append(racks[n.Rack], n.ID)
	}
	for _, n := range status.DataNodes {
		unresponsive := n.State == "down" || n.State == "suspect"
		sharesRack := n.Rack != "" && len(racks[n.Rack]) >= 2
		inMaintenance := !n.MaintenanceUntil.IsZero()
		if !unresponsive || !sharesRack || inMaintenance {
			delete(racks, n.Rack)
		}
	}
	return racks
}
