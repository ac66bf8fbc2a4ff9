package nodes

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// A heartbeat registers its DataNode and reports changes to its chunks; the response carries the commands. DataNodes
// of this project send the long form. The short form (Incarnation 0) is only a full list of chunks; see
// protocol.HeartbeatRequest. doc.go explains instance, incarnation and generation.

// unconfirmedAfter is how long a replica that is known only from a commit may go unreported before the DataNode is
// asked for its inventory. Asking sooner is useless: during the grace period, the state keeps such a replica even if
// the inventory lacks it.
// The time is measured by the state's clock, which an idle cluster advances only every 30 seconds.
const unconfirmedAfter = storage.UnconfirmedGrace * time.Millisecond

// heartbeat validates a heartbeat, registers its DataNode if needed, records its report, and responds with the
// DataNode's commands.
func (t *Table) heartbeat(c *api.Request) (api.Reply, error) {
	l := t.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	var request protocol.HeartbeatRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := cmp.Or(c.SpeaksFor(request.ID), checkHeartbeat(&request)); err != nil {
		return api.Reply{}, err
	}
	request.URL = t.servedAt(request.URL)
	if err := t.checkFloor(l, &request); err != nil {
		return api.Reply{}, err
	}
	if err := t.checkEncryptedAtRest(&request); err != nil {
		return api.Reply{}, err
	}
	if used := t.usedIncarnation(&request); used > 0 { // rolled back: the response only tells the DataNode so
		return api.OK(protocol.HeartbeatReply{
			ClusterID: t.ClusterID(), Generation: t.Generation(), Term: l.Term, Nodes: []protocol.Target{}, UsedIncarnation: used,
		}), nil
	}
	// The request is valid. From here on it may change the state.
	num, err := t.register(c.Context(), l, &request)
	if err != nil {
		return api.Reply{}, err
	}
	if err := t.checkHistory(c.Context(), l, num, &request); err != nil {
		return api.Reply{}, err
	}
	response := protocol.HeartbeatReply{
		ClusterID: t.ClusterID(), Generation: t.Generation(), Term: l.Term, Interval: l.Beat().Milliseconds(), Nodes: []protocol.Target{},
		EncryptionRequired: t.requiresEncryption(), BalanceDisks: l.Repair.Balances(),
	}
	t.State.Read(func(s *fsm.State) {
		response.Pairs = plan.PairViewOf(s).Used
		response.Level = s.Level()
	})
	if c.Peer.Role == dfs.RoleDataNode {
		response.Stamp = t.Security.Stamp(request.ID, request.Stamp)
	}
	if request.Starting { // the DataNode takes no chunks yet; it repeats its report once it has this response
		l.Disks.RecordStart(num)
		return api.OK(response), nil
	}
	l.Liveness.Saw(num)
	l.Disks.Record(num, &request, time.Now())
	l.Contacts.Complain(string(request.ID), request.Unreachable)
	l.Contacts.Heard(&request)
	report, page := reportOf(num, &request)
	needInventory, err := l.Reports.Take(c.Context(), leader.Report{NodeReport: report, Instance: request.Instance, Page: page})
	if err != nil {
		return api.Reply{}, err
	}
	lostReplicas := len(request.Removed)+len(request.Corrupt) > 0
	inventoryEnded := page != nil && page.Last
	if lostReplicas || inventoryEnded || request.SharedPairs > 0 {
		l.Repair.Unsettle() // replicas may be missing or misplaced: ask for a scan
	}
	knowsThisTerm := request.Generation == response.Generation && request.Term == l.Term
	l.RecordResults(num, &request, knowsThisTerm)
	l.Repair.Refill() // plan more copies, so that this response can carry them
	t.State.Read(func(s *fsm.State) {
		for _, node := range s.Nodes() {
			if node.Liveness != fsm.Down && node.URL != "" {
				response.Nodes = append(response.Nodes, protocol.Target{ID: node.ID, URL: node.URL})
			}
		}
		response.Coded = s.StripeCount() > 0
		if request.Incarnation > 0 { // the short form is an inventory already
			response.WantInventory = needInventory || s.Unconfirmed(num, unconfirmedAfter)
		}
	})
	if drainsDisk(request.Vitals) {
		// If its other disks lack space, the DataNode may drop replicas of which other DataNodes confirm a copy.
		// It needs access tokens to ask them.
		response.Nodes = c.AccessTokens.Targets(response.Nodes, accesstoken.Scope{Operation: accesstoken.Stat})
	}
	response.Commands = l.Commands(c.Context(), num, request.Incarnation)
	signCommands(c.AccessTokens, response.Commands)
	return api.OK(response), nil
}

// drainsDisk tells whether a DataNode is emptying one of its disks.
func drainsDisk(vitals *health.Vitals) bool {
	return vitals != nil && slices.ContainsFunc(vitals.Disks, func(d health.Disk) bool { return d.Draining })
}

// signCommands adds to each command the access tokens for the other DataNodes that the command names.
func signCommands(accessTokens *accesstoken.Mint, commands []protocol.Command) {
	for i := range commands {
		command := &commands[i]
		source := command.Chunk
		if command.Twin != nil { // a salvage that reads another chunk with the same content
			source = command.Twin.ID
		}
		readScope := accesstoken.Scope{Operation: accesstoken.Read, Chunk: source}
		command.Sources = accessTokens.Targets(command.Sources, readScope)
		command.Retained = accessTokens.Targets(command.Retained, accesstoken.Scope{Operation: accesstoken.Stat})
		if command.Stripe != nil {
			signStripe(accessTokens, command.Kind, command.Stripe)
		}
	}
}

// claimIn returns the identity and the URL that the sender of a heartbeat claims to have.
func claimIn(request *protocol.HeartbeatRequest) leader.Claim {
	return leader.Claim{ID: request.ID, URL: request.URL, Instance: request.Instance, Incarnation: request.Incarnation}
}

// checkFloor refuses a DataNode that does not support dfs.FloorLevel, the lowest feature level of this version. A
// heartbeat in the short form names no level, and its sender knows neither stripes nor pairs (two shards of a stripe
// on one DataNode). It is accepted as long as the cluster uses neither.
func (t *Table) checkFloor(l *leader.Leader, request *protocol.HeartbeatRequest) error {
	if request.MaxLevel >= dfs.FloorLevel {
		return nil
	}
	var registered, coded bool
	t.State.Read(func(s *fsm.State) {
		_, registered = s.Node(request.ID)
		coded = s.StripeCount() > 0 || plan.PairViewOf(s).Used
	})
	if request.Incarnation == 0 && !coded {
		return nil
	}
	if registered && request.Incarnation > 0 {
		l.Contacts.RecordOutdated(claimIn(request))
	}
	return dfs.Errorf(dfs.Conflict, "DataNode %s is refused, because this cluster needs version %s or later: install version %s on it", request.ID, dfs.FloorVersion, dfs.Version)
}

// servedAt returns the URL that clients get for a DataNode. While the cluster encrypts its chunk traffic, the URL
// always has https. After encryption is switched off, the URL keeps https until the DataNode announces http, which
// shows that it accepts plain requests again.
func (t *Table) servedAt(url string) string {
	t.State.Read(func(s *fsm.State) {
		if s.EncryptsTraffic() {
			url = peer.WithTLS(url)
		}
	})
	return url
}

// checkHeartbeat validates the fields of a heartbeat, and normalises request.URL in place.
func checkHeartbeat(request *protocol.HeartbeatRequest) (err error) {
	if _, err := dfs.ParseNodeID(string(request.ID)); err != nil {
		return err
	}
	longForm := request.Incarnation > 0 // the short form may omit the URL and the instance
	if longForm || request.URL != "" {
		if request.URL, err = dfs.ParseBaseURL(request.URL); err != nil {
			return err
		}
	}
	if err := dfs.CheckRack(request.Rack); err != nil {
		return err
	}
	if request.Capacity < 0 || request.Used < 0 || request.Free < 0 || request.ChunkCount < 0 {
		return dfs.Errorf(dfs.Invalid, "capacity, used, free and chunk_count cannot be negative")
	}
	needsValidInstance := longForm || request.Instance != ""
	if needsValidInstance && !dfs.IsRandomHex(request.Instance) {
		return dfs.Errorf(dfs.Invalid, "the instance of a DataNode is 32 hexadecimal digits")
	}
	if max(len(request.Added), len(request.Removed), len(request.Corrupt)) > dfs.MaxChunksPerReport {
		return dfs.Errorf(dfs.TooLarge, "a heartbeat lists at most %d changes of a kind", dfs.MaxChunksPerReport)
	}
	if len(request.Unreachable) > protocol.MaxUnreachable {
		return dfs.Errorf(dfs.TooLarge, "a heartbeat lists at most %d DataNodes that cannot be reached", protocol.MaxUnreachable)
	}
	for _, ids := range [][]dfs.ChunkID{request.Added, request.Removed, request.Corrupt, request.Chunks} {
		if slices.Contains(ids, 0) { // ID 0 would fail the whole log entry, with other nodes' reports
			return dfs.Errorf(dfs.Invalid, "a heartbeat lists null where a chunk ID is needed")
		}
	}
	return checkPage(request.Inventory)
}

// checkPage validates the size and the order of an inventory page, if there is one.
func checkPage(page *protocol.InventoryPage) error {
	if page == nil {
		return nil
	}
	if len(page.Chunks) > dfs.MaxChunksPerReport {
		return dfs.Errorf(dfs.TooLarge, "a page of an inventory lists at most %d chunks", dfs.MaxChunksPerReport)
	}
	previous := dfs.ChunkID(page.After)
	for _, id := range page.Chunks {
		if id <= previous || id > dfs.ChunkID(page.Through) {
			return dfs.Errorf(dfs.Invalid, "a page of an inventory lists chunks in order, above %d and up to %d; %s is out of place", page.After, page.Through, id)
		}
		previous = id
	}
	return nil
}

// register returns the number of a DataNode in the node table. It first verifies that the DataNode responds at its
// URL, and registers it if it is new or has changed. A second DataNode with the ID of a live one is refused.
func (t *Table) register(ctx context.Context, l *leader.Leader, request *protocol.HeartbeatRequest) (fsm.NodeNum, error) {
	var known fsm.Node
	var exists bool
	checkIdentity := func() error {
		t.State.Read(func(s *fsm.State) { known, exists = s.Node(request.ID) })
		if !exists {
			return nil
		}
		return cmp.Or(identityConflict(&known, request), l.Contacts.Superseded(request))
	}
	if err := t.State.Confirmed(ctx, checkIdentity); err != nil {
		return 0, err
	}
	claim := claimIn(request)
	unchanged := exists && claim == leader.ClaimOf(&known)
	if request.URL != "" { // a DataNode without a URL is not probed, and gets no chunks
		admitted := unchanged && known.Liveness == fsm.Up
		if err := t.checkReachable(ctx, l, claim, exists, admitted); err != nil {
			return 0, err
		}
	}
	if unchanged && known.Rack == request.Rack {
		return known.Num, nil
	}
	result, err := t.State.Propose(ctx, &fsm.RegisterNode{
		ID: request.ID, URL: request.URL, Rack: request.Rack,
		Instance: request.Instance, Incarnation: request.Incarnation,
	}, fsm.RequestInfo{})
	if err != nil {
		return result.Node, err
	}
	t.Logger.Info("DataNode registered", "id", request.ID, "url", request.URL, "rack", request.Rack, "incarnation", request.Incarnation)
	if !exists {
		l.Repair.RecordNewNode()
	}
	return result.Node, nil
}

// checkReachable refuses a DataNode that does not respond at the URL that it advertises. known says that the node
// table has the DataNode's ID. admitted says that the table lists it as up with this very claim, so that it needs no
// new probe.
func (t *Table) checkReachable(ctx context.Context, l *leader.Leader, claim leader.Claim, known, admitted bool) error {
	var err error
	if !admitted {
		const noNameNode = "" // the address is a DataNode's
		err = l.Contacts.CheckNotLoopback(noNameNode, map[string]string{"-self": claim.URL})
	}
	if err == nil {
		err = l.Contacts.Admit(ctx, claim, known, admitted)
	}
	if dfs.CodeOf(err) != dfs.Unreachable {
		return err
	}
	// Refuse only if a quorum confirms that this NameNode still leads: a newer leader may have admitted the DataNode.
	if stale := t.State.ReadIndex(ctx); stale != nil {
		return stale
	}
	return err
}

// usedIncarnation detects a DataNode whose directory was rolled back to an earlier state. It returns the incarnation
// that is registered for such a DataNode, and 0 for any other. The DataNode has to be told, because its reports
// would be refused, or ignored as repetitions. A copy that runs beside the original is left to identityConflict.
func (t *Table) usedIncarnation(request *protocol.HeartbeatRequest) uint64 {
	var known fsm.Node
	t.State.Read(func(s *fsm.State) { known, _ = s.Node(request.ID) })
	sameNode := known.Instance == request.Instance && peer.SameAddress(known.URL, request.URL)
	if request.Incarnation == 0 || !sameNode {
		return 0
	}
	// The same start again, but with an earlier sequence number.
	repeated := known.Incarnation == request.Incarnation && known.Seq > request.Seq
	// A lower incarnation may also come from an old process, while the registered one is up. It shows a rollback if
	// the registered process is gone, or if the DataNode starts on read-only disks, which cannot record its starts.
	startsReadOnly := request.Starting && request.Reason == "read_only"
	provesRollback := known.Liveness != fsm.Up || startsReadOnly
	earlier := known.Incarnation > request.Incarnation && provesRollback
	if repeated || earlier {
		return known.Incarnation
	}
	return 0
}

// identityConflict returns dfs.Conflict if the heartbeat comes from another process than the registered DataNode,
// and that process may not take its place.
func identityConflict(known *fsm.Node, request *protocol.HeartbeatRequest) error {
	alive := known.Liveness == fsm.Up
	switch {
	case known.Incarnation > 0 && request.Incarnation == 0:
		return dfs.Errorf(dfs.Conflict, "DataNode %s is registered from %s with an incarnation; its heartbeats must carry it", known.ID, known.URL)
	case known.Instance == request.Instance && known.Incarnation > request.Incarnation:
		return dfs.Errorf(dfs.Conflict, "DataNode %s: a newer process has registered with this ID, at %s", known.ID, known.URL)
	case !alive || known.Incarnation == 0: // nobody holds the ID now, or its holder sends the short form
		return nil
	case known.Instance != request.Instance && peer.SameAddress(known.URL, request.URL):
		return dfs.Errorf(dfs.Conflict, "DataNode %s has restarted at %s with an empty or another data directory, and is accepted by itself in a few seconds, once its earlier process counts as gone; if its disk is merely not mounted, stop it and mount the disk", known.ID, known.URL)
	case known.Instance != request.Instance:
		return dfs.Errorf(dfs.Conflict, "another DataNode has the ID %s and is alive at %s; choose another -id, or wait until that one is gone", known.ID, known.URL)
	case known.Incarnation == request.Incarnation && !peer.SameAddress(known.URL, request.URL):
		return dfs.Errorf(dfs.Conflict, "DataNode %s is alive at %s; %s runs on a copy of its data directory, with copies of its chunks: stop that DataNode, and start it with another ID and new directories", known.ID, known.URL, request.URL)
	case known.Incarnation < request.Incarnation && !peer.SameAddress(known.URL, request.URL):
		return dfs.Errorf(dfs.Conflict, "DataNode %s is alive at %s; if %s runs on a copy of its data directory, with copies of its chunks, start that one with another ID and new directories; if it has moved, stop what runs at the old address, or change the address with 'dfs admin readdress %s %s'", known.ID, known.URL, request.URL, known.ID, request.URL)
	}
	return nil
}

// reportOf turns a heartbeat into what goes into the log. The short form is a
// full inventory in one page.
func reportOf(num fsm.NodeNum, request *protocol.HeartbeatRequest) (fsm.NodeReport, *protocol.InventoryPage) {
	report := fsm.NodeReport{
		Node: num, Incarnation: request.Incarnation, Seq: request.Seq,
		Capacity: request.Capacity, Used: request.Used, Free: request.Free,
		Writable: !request.Unwritable && request.URL != "",
		Count:    request.ChunkCount, Digest: request.Digest,
		Added: request.Added, Removed: request.Removed, Corrupt: request.Corrupt,
	}
	if request.Incarnation > 0 {
		// On each file system, the last bytes that are too few for a chunk of the usual size do not count as free.
		report.Free = max(0, report.Free-capacity.Remainders(request.FreeByFileSystem()))
		return report, request.Inventory
	}
	page := &protocol.InventoryPage{Through: ^uint64(0), Last: true} // one page for all IDs
	listed := make(map[dfs.ChunkID]bool, len(request.Chunks))
	for _, id := range request.Chunks {
		if !listed[id] {
			listed[id] = true
			page.Chunks = append(page.Chunks, id)
			report.Digest = report.Digest.Add(id)
		}
	}
	report.Added, report.Removed, report.Corrupt = nil, nil, nil // the inventory replaces them
	report.Count = int64(len(page.Chunks))
	if report.Free == 0 { // the short form may not state it
		report.Free = max(report.Capacity-report.Used, 0)
	}
	return report, page
}
