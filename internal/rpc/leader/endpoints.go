package leader

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxEndpoints = 64 // bounds the configured addresses
	maxLearnt    = 32 // bounds the learnt addresses; a Raft group is much smaller

	// suspectFor is how long an endpoint is skipped after a try at it has timed out. It is a little longer than an
	// election, so that by its end the other NameNodes no longer point to a dead leader.
	suspectFor = 2 * time.Second
)

// endpoints holds the addresses of the NameNodes, and which of them leads. Configured addresses are kept for ever.
// Learnt addresses come from hints, member lists and Config.Remembered, and can be dropped.
type endpoints struct {
	configured []string
	setting    string                       // where the operator has put the configured ones
	parse      func(string) (string, error) // validates an address, and returns its base URL
	remembered func() []string              // may be nil

	mu             sync.Mutex
	learnt         []string             // guarded by mu
	leader         string               // the last known leader, or ""; guarded by mu
	ledAt          time.Time            // when leader last responded as the leader; guarded by mu
	suspects       map[string]time.Time // addresses that have timed out, and until when each is skipped; guarded by mu
	cluster        dfs.ClusterID        // guarded by mu
	clusterSource  string               // who gave the cluster ID, for error messages; guarded by mu
	membersAskedAt time.Time            // when the members were asked for; guarded by mu
}

func newEndpoints(config Config, parse func(string) (string, error)) (*endpoints, error) {
	e := &endpoints{
		setting: config.Setting, parse: parse, remembered: config.Remembered,
		cluster: config.ClusterID, clusterSource: "this node",
		membersAskedAt: time.Now(), suspects: make(map[string]time.Time),
	}
	for _, text := range config.Endpoints {
		baseURL, err := e.parseEndpoint(text)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(e.configured, baseURL) {
			e.configured = append(e.configured, baseURL)
		}
	}
	if len(e.configured) == 0 || len(e.configured) > maxEndpoints {
		return nil, dfs.Errorf(dfs.Invalid, "%d addresses of NameNodes are given: name 1 to %d, like http://host:8000", len(e.configured), maxEndpoints)
	}
	e.addRemembered()
	return e, nil
}

// addRemembered adds the addresses from Config.Remembered.
func (e *endpoints) addRemembered() {
	if e.remembered == nil {
		return
	}
	remembered := e.remembered()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, text := range remembered {
		if baseURL, err := e.parse(text); err == nil {
			e.add(baseURL)
		}
	}
}

// parseEndpoint is parse with a clearer error for the most common mistake, a missing "http://".
func (e *endpoints) parseEndpoint(text string) (string, error) {
	baseURL, err := e.parse(text)
	isHostAndPort := strings.Contains(text, ":") && !strings.Contains(text, "://")
	if err != nil && isHostAndPort {
		if _, errWithScheme := e.parse("http://" + text); errWithScheme == nil {
			return "", dfs.Errorf(dfs.Invalid, "%.120q is not the address of a daemon: http:// is missing; write http://%s", text, text)
		}
	}
	return baseURL, err
}

func (e *endpoints) clusterID() dfs.ClusterID {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.cluster
}

// lastLeader returns who led last, "" when that is not known or it has failed since.
func (e *endpoints) lastLeader() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.leader
}

func (e *endpoints) all() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Concat(e.configured, e.learnt)
}

// order returns whom to ask: the last leader, then the others. Suspects, at which a try has just timed out, are left
// out while anybody else is left. It also forgets the suspicions that have expired.
func (e *endpoints) order(now time.Time) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := slices.Concat(e.configured, e.learnt)
	if i := slices.Index(all, e.leader); i > 0 { // move the leader to the front
		all = slices.Concat(all[i:i+1], all[:i], all[i+1:])
	}
	maps.DeleteFunc(e.suspects, func(_ string, until time.Time) bool { return until.Before(now) })
	good := slices.DeleteFunc(slices.Clone(all), func(baseURL string) bool {
		_, suspect := e.suspects[baseURL]
		return suspect
	})
	if len(good) == 0 {
		return all
	}
	return good
}

// acceptHint learns the address of a hint that the Caller trusts, and tells whether to follow the hint now. It
// returns false while the address is a suspect.
func (e *endpoints) acceptHint(baseURL string, now time.Time) (follow bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.add(baseURL)
	return !e.suspects[baseURL].After(now)
}

// add learns an address, and drops the oldest learnt address if there are too many. The caller holds mu.
func (e *endpoints) add(baseURL string) {
	if slices.Contains(e.configured, baseURL) || slices.Contains(e.learnt, baseURL) {
		return
	}
	if len(e.learnt) >= maxLearnt {
		e.learnt = e.learnt[1:]
	}
	e.learnt = append(e.learnt, baseURL)
}

// recordTimeout notes that a try at baseURL has timed out, and makes baseURL a suspect; see suspectFor.
func (e *endpoints) recordTimeout(baseURL string, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.suspects[baseURL] = now.Add(suspectFor)
	e.clearLeader(baseURL)
}

// recordDown notes that no NameNode could be reached at baseURL. The address does not become a suspect.
func (e *endpoints) recordDown(baseURL string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.clearLeader(baseURL)
}

// clearLeader forgets who leads, if that is baseURL. The caller holds mu.
func (e *endpoints) clearLeader(baseURL string) {
	if e.leader == baseURL {
		e.leader = ""
	}
}

// recordResponse notes that baseURL has responded, so that it is no longer a suspect. cluster is the cluster ID in
// the response, or "". It returns dfs.WrongCluster if that ID differs from the known one.
func (e *endpoints) recordResponse(baseURL, cluster string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.suspects, baseURL)
	if cluster == string(e.cluster) {
		return nil
	}
	id, err := dfs.ParseClusterID(cluster)
	switch {
	case err != nil: // no ID: a proxy, or a NameNode that has not joined a cluster yet
		return nil
	case e.cluster == "": // the first response decides the cluster
		e.cluster, e.clusterSource = id, baseURL
	case e.cluster != id:
		return dfs.Errorf(dfs.WrongCluster, "%s belongs to cluster %s, %s to cluster %s: they cannot both be right; fix %s", e.clusterSource, e.cluster, baseURL, id, e.setting)
	}
	return nil
}

// forget drops baseURL if it was learnt, and tells whether it was.
func (e *endpoints) forget(baseURL string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	i := slices.Index(e.learnt, baseURL)
	if i < 0 {
		return false
	}
	e.learnt = slices.Delete(e.learnt, i, i+1)
	e.clearLeader(baseURL)
	return true
}

// recordLeader notes that baseURL leads. Once in each learnInterval it returns true, and the caller should then ask
// for the members.
func (e *endpoints) recordLeader(baseURL string, now time.Time) (membersDue bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leader, e.ledAt = baseURL, now
	if now.Sub(e.membersAskedAt) < learnInterval {
		return false
	}
	e.membersAskedAt = now
	return true
}

// ledSince tells whether baseURL has responded as the leader after a moment.
func (e *endpoints) ledSince(baseURL string, moment time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.leader == baseURL && e.ledAt.After(moment)
}

// has tells whether an address is configured or learnt.
func (e *endpoints) has(baseURL string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Contains(e.configured, baseURL) || slices.Contains(e.learnt, baseURL)
}

// learn adds the addresses of the leader and the members in a reply. A reply from the leader itself replaces all
// learnt addresses. A reply from a follower, which may be outdated, only adds to them.
func (e *endpoints) learn(reply protocol.LeaderReply) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if reply.Leads() {
		e.learnt = nil
	}
	named := make([]string, 0, 1+len(reply.Members))
	if reply.Leader != nil {
		named = append(named, reply.Leader.URL)
	}
	for _, member := range reply.Members {
		named = append(named, member.URL)
	}
	for _, text := range named {
		if baseURL, err := e.parse(text); err == nil && len(e.learnt) < maxLearnt {
			e.add(baseURL)
		}
	}
}
