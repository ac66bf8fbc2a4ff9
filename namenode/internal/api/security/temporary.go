package security

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// How long temporary credentials last.
const (
	defaultS3TTL    = time.Hour
	defaultLoginTTL = 12 * time.Hour
	maxAssumedTTL   = 12 * time.Hour
)

const expiryInterval = 5 * time.Second

func shownTemporary(t *access.Temporary) protocol.TemporaryCredential {
	return protocol.TemporaryCredential{
		ID: t.ID.String(), Key: t.Key, Created: time.UnixMilli(t.Created).UTC(), Expires: time.UnixMilli(t.Expires).UTC(),
		Login: t.Login, SessionPolicy: t.Session.Policy != nil, SessionName: t.Name,
	}
}

// shownRights describes the grants and groups of a credential. key must be as fsm.State.KeysOf returns it.
func shownRights(t *access.Temporary, key *access.Key) *protocol.CredentialRights {
	rights := &protocol.CredentialRights{Grants: dfs.FormatGrants(key.Grants)}
	if key.User != nil {
		rights.Groups = key.User.Groups
		// All jobs of a workload share one key. A credential that has not kept the groups of its own token has the
		// groups of that key, which may come from the token of another job.
		hasOwnGroups := t.Token != nil && t.Token.Workload
		usesSharedKey := key.User.Workload && !hasOwnGroups
		rights.SharedGroups = usesSharedKey && len(rights.Groups) > 0
	}
	return rights
}

func checkSessionPolicy(text string) error {
	if text == "" {
		return nil
	}
	return iam.CheckSessionPolicy(text)
}

// chooseTTL returns the requested lifetime. If seconds is 0, it returns defaultTTL, but no more than longest.
// Errors: dfs.Invalid.
func chooseTTL(seconds int64, defaultTTL, longest time.Duration) (time.Duration, error) {
	if seconds < 0 || seconds > int64(longest/time.Second) {
		return 0, dfs.Errorf(dfs.Invalid, "this credential can last for up to %d seconds (%s), not %d", longest/time.Second, longest, seconds)
	}
	return cmp.Or(time.Duration(seconds)*time.Second, min(defaultTTL, longest)), nil
}

// newTemporary checks what is asked of a credential, and gives it an ID and an expiry.
func (s *Security) newTemporary(session protocol.Session, defaultTTL, longest time.Duration) (fsm.NewTemporary, error) {
	if len(session.Policy) > dfs.MaxSessionPolicy {
		return fsm.NewTemporary{}, dfs.Errorf(dfs.TooLarge, "a session policy has at most %d bytes, not %d", dfs.MaxSessionPolicy, len(session.Policy))
	}
	ttl, badTTL := chooseTTL(session.TTLSeconds, defaultTTL, longest)
	buckets, badBuckets := dfs.ParsePath(cmp.Or(session.Buckets, s.bucketsDir()))
	if err := cmp.Or(badTTL, badBuckets, dfs.CheckSessionName(session.Name), checkSessionPolicy(session.Policy)); err != nil {
		return fsm.NewTemporary{}, err
	}
	if len(session.Buckets) > dfs.MaxNameLength { // it is kept with each credential
		return fsm.NewTemporary{}, dfs.Errorf(dfs.TooLarge, "with a session policy, the directory of the buckets has at most %d bytes", dfs.MaxNameLength)
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails: see crypto/rand
	// STS reports the expiry in whole seconds. Truncating it could end a credential of one second at once.
	expires := s.Guard.Time().Add(ttl).Round(time.Second)
	return fsm.NewTemporary{
		ID: dfs.TemporaryID(binary.BigEndian.Uint64(random[:])), Expires: expires.UnixMilli(), Name: session.Name, Policy: session.Policy, Buckets: buckets,
	}, nil
}

// issued returns the credential that a command has made, with its secrets. It reads the credential from the state,
// because the request may be a retry, whose newly generated ID was not used.
func (s *Security) issued(c *api.Request, made fsm.Result) (protocol.Issued, error) {
	id := dfs.TemporaryID(made.ID).String()
	var t *access.Temporary
	var key *access.Key
	s.State.Read(func(state *fsm.State) {
		t = state.Temporary(id)
		if t == nil {
			return
		}
		// Prefer the key as this credential has it, with the groups of the credential. If that fails, the stored key
		// is good enough, because the first request with the credential will be refused.
		key = state.Key(t.Key)
		if v, err := state.As(t.Caller()); err == nil {
			key = v.Own()
		}
	})
	if t == nil {
		return protocol.Issued{}, dfs.Errorf(dfs.Conflict, "the temporary credential %s has ended meanwhile", id)
	}
	opened, err := s.Guard.Keyring().Open(key)
	if err != nil {
		return protocol.Issued{}, err
	}
	derived := opened.Temporary(t.ID, t.Generation)
	reply := protocol.Issued{TemporaryCredential: shownTemporary(t), SecretAccessKey: derived.S3Secret(), User: key.User}
	reply.SessionToken = derived.SessionToken(reply.Expires)
	if t.Login {
		reply.Text = derived.Text()
	}
	c.Person.Credential, c.Person.SessionName = id, t.Name
	return reply, nil
}

// assumeRole issues a temporary S3 credential for the caller's key, like AssumeRole of AWS STS.
func (s *Security) assumeRole(c *api.Request) (api.Reply, error) {
	var request protocol.Session
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	// A session policy names buckets as the key sees them, so resolve their directory below the key's root.
	if request.Policy != "" {
		buckets, err := c.ParsePath(cmp.Or(request.Buckets, s.bucketsDir()))
		if err != nil {
			return api.Reply{}, err
		}
		request.Buckets = buckets.String()
	}
	wanted, err := s.newTemporary(request, defaultS3TTL, maxAssumedTTL)
	if err != nil {
		return api.Reply{}, err
	}
	made, err := s.State.Propose(c.Context(), &fsm.AssumeRole{Credential: wanted}, c.RequestInfo())
	if err != nil {
		return api.Reply{}, err
	}
	reply, err := s.issued(c, made)
	return api.Created(reply), err
}

func (s *Security) listTemporary(c *api.Request) (api.Reply, error) {
	owner := dfs.KeyID(c.Query.Get(protocol.QueryKey)) // "" lists the credentials of all keys that the caller may see
	now := s.Guard.Time().UnixMilli()
	var all []*access.Temporary
	var keys []*access.Key
	err := s.State.ReadAs(c.By, func(v fsm.View, state *fsm.State) error {
		ofAnotherKey := owner != "" && owner != v.Key()
		if ofAnotherKey && !v.Manages(state.Key(owner)) { // an empty list would suggest that the key has none
			return dfs.NotVisible("there is no key %.80q whose credentials key %s may see", owner, v.Key())
		}
		all = v.Temporary(func(t *access.Temporary) bool {
			ownerMatches := owner == "" || t.Key == owner
			return ownerMatches && t.Expires > now
		})
		keys = state.KeysOf(all)
		return nil
	})
	return api.OK(&api.Stream{Write: func(e *api.Encoder) error {
		return e.Object(protocol.TemporaryReply{Credentials: []protocol.TemporaryCredential{}}, "credentials", len(all), func(i int) any {
			listed := shownTemporary(all[i])
			listed.Rights = shownRights(all[i], keys[i])
			return listed
		})
	}}), err
}

func (s *Security) endTemporary(c *api.Request) (api.Reply, error) {
	var request protocol.NameRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	id := dfs.ParseTemporaryID(request.Name)
	if id == 0 { // the error does not quote the name, which may be a secret
		return api.Reply{}, dfs.Errorf(dfs.NotFound, "that is not the ID of a temporary credential; 'dfs admin credential ls --temporary' lists them")
	}
	c.Subject = request.Name
	// A caller that ends its own credential is logging out. That must work even for a disabled user, who has no
	// rights, so the command runs as the cluster itself (the zero Caller).
	if holder := c.By; holder.Credential == request.Name {
		c.By = access.Caller{}
		defer func() { c.By = holder }() // for the audit log
	}
	_, response, err := s.change(c, &fsm.EndTemporary{ID: id}, endTokensIfNeeded)
	return api.OK(response), err
}

// deleteExpired regularly removes expired credentials, and then idle workloads, from the state while this NameNode
// leads. It returns when ctx ends.
func (s *Security) deleteExpired(ctx context.Context) {
	_ = leader.Every(ctx, expiryInterval, func() { // ends only with ctx
		if !s.Leads() {
			return
		}
		now := s.Guard.Time().UnixMilli()
		var expired []dfs.TemporaryID
		_ = s.State.ReadAs(access.Caller{}, func(v fsm.View, _ *fsm.State) error { // the cluster itself is never refused
			for _, t := range v.Temporary(func(t *access.Temporary) bool { return t.Expires <= now }) {
				expired = append(expired, t.ID)
			}
			return nil
		})
		for batch := range slices.Chunk(expired, fsm.MaxExpiredCredentials) {
			if _, err := s.State.Propose(ctx, &fsm.ExpireTemporary{IDs: batch}, fsm.RequestInfo{}); err != nil {
				s.Logger.Debug("expired credentials are deleted later", "error", err)
				return
			}
		}
		if err := s.removeIdleWorkloads(ctx); err != nil {
			s.Logger.Debug("idle workloads are removed later", "error", err)
		}
	})
}

// removeIdleWorkloads removes, batch by batch, the idle keys of workloads: programs that have signed in with a token.
func (s *Security) removeIdleWorkloads(ctx context.Context) error {
	more := false
	s.State.Read(func(state *fsm.State) { more = state.HasIdleWorkloads() })
	for more {
		result, err := s.State.Propose(ctx, new(fsm.RemoveIdleWorkloads), fsm.RequestInfo{})
		if err != nil {
			return err
		}
		more = result.More
	}
	return nil
}
