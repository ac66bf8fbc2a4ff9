package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// This file words the events that the cluster's history records for the requests of admins.

// change says in words what a route does. A # stands for the subject of the request, and is left out if it has none.
type change struct {
	route protocol.Route
	did   string
}

var changes = []change{
	{protocol.DrainNode, "began to drain node #"},
	{protocol.UndrainNode, "put node # back into service"},
	{protocol.SetMaintenance, "changed the maintenance of node #"},
	{protocol.ForgetNode, "had the cluster forget node #"},
	{protocol.AllowNode, "accepted the key of node #"},
	{protocol.RevokeNode, "locked node # out"},
	{protocol.Readdress, "changed the address of node #"},

	{protocol.JoinCluster, "added # to the Raft group"},
	{protocol.RemoveMember, "took # out of the Raft group"},
	{protocol.TransferLead, "moved the leadership #"},
	{protocol.TakeSnapshot, "took a Raft snapshot"},
	{protocol.Finalize, "finalized the upgrade"},
	{protocol.AcceptClock, "set the cluster's time by the leader's clock"},
	{protocol.SetConfig, "changed the setting #"},
	{protocol.DropKept, "deleted the chunks that were retained after a restore"},
	{protocol.ReleaseGarbage, "released the garbage that was held back"},

	{protocol.AddKey, "created the key #"},
	{protocol.ImportKey, "imported the credential #"},
	{protocol.RemoveCredential, "removed the credential #"},
	{protocol.RenewKey, "renewed the key #"},
	{protocol.RemoveKey, "removed the key #"},
	{protocol.ChangeGrants, "changed the grants of the key #"},
	{protocol.SetUnixUser, "changed the user ID or the groups of the key #"},
	{protocol.DisableKey, "disabled the key #"},
	{protocol.EnableKey, "enabled the key #"},
	{protocol.SetProvider, "configured the identity provider #"},
	{protocol.RemoveProvider, "removed the identity provider #"},
	{protocol.ChangeRule, "changed a rule of the identity provider #"},
	{protocol.AddToken, "created the join token #"},
	{protocol.RevokeToken, "revoked the join token #"},
	{protocol.Require, "made the cluster require credentials"},
	{protocol.RequireEncryption, "made the cluster require encryption at rest"},
	{protocol.UseSecret, "put the secret # into use"},
	{protocol.DropSecret, "dropped the secret #"},

	{protocol.SetWebhook, "configured the webhook #"},
	{protocol.RemoveWebhook, "removed the webhook #"},
	{protocol.SkipEvent, "skipped an event of the webhook #"},

	{protocol.RestoreVersion, "restored a version of an object #"},
	{protocol.RestoreSettings, "restored the settings of a directory #"},
	{protocol.RestoreKey, "restored the key #"},
}

// describeChange returns the event for a request of an admin, or of a server that acts by itself.
func describeChange(route protocol.Route, c *api.Request) health.Event {
	did, subject := "called "+route.Pattern+" #", c.Subject
	if i := slices.IndexFunc(changes, func(known change) bool { return known.route == route }); i >= 0 {
		did = changes[i].did
	}
	if route == protocol.TransferLead && subject != "" {
		subject = "to " + subject
	}
	if route == protocol.SetConfig {
		key, value, _ := strings.Cut(subject, "=")
		subject = key + " to " + cmp.Or(value, "its default")
	}
	did = strings.Replace(did, "#", subject, 1)
	did = strings.Join(strings.Fields(did), " ") // an empty subject leaves a space too many

	// Ordered: by an admin, unless a server turns out to have acted by itself.
	event := health.Event{Kind: health.Ordered, Subject: c.Subject}
	byServer := c.By.Key == "" && inspect.TraceOf(c.Request) == dfs.ServerTrace
	switch {
	case byServer && route == protocol.SetMaintenance:
		event.Kind = health.Automatic
		event.Message = fmt.Sprintf("Server %s is stopping, and the cluster waits for it to return.", c.Subject)
	case byServer:
		event.Kind = health.Automatic
		event.Message = fmt.Sprintf("The cluster %s.", did)
	case c.By.Key != "":
		event.Message = fmt.Sprintf("Key %s %s, from %s.", c.By.Key, did, dfs.HostOf(c.RemoteAddr))
	default:
		event.Message = fmt.Sprintf("The operator %s, from %s.", did, dfs.HostOf(c.RemoteAddr))
	}
	return event
}
