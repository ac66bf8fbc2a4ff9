package security

import (
	"cmp"
	"context"
	"crypto/hmac"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/calls"
	"github.com/dfs-go/dfs-go/namenode/guard"
)

func (s *Security) importKey(c *calls.Call) (calls.Reply, error) {
	var request protocol.ImportRequest
	if err := decodeAbout(c, &request, &request.ID); err != nil {
		return calls.Reply{}, err
	}
	k := s.Guard.Keyring()
	buckets, badBuckets := dfs.ParsePath(cmp.Or(request.Buckets, dfs.BucketsDir))
	grants, badGrant := dfs.ParseGrants(request.Grants)
	sealed, err := k.Seal(request.ID, credential.NewKeySecret())
	if err := cmp.Or(badBuckets, badGrant, err, checkKeyPolicy(request.Policy)); err != nil {
		return calls.Reply{}, err
	}
	command := &fsm.ImportKey{ID: request.ID, Grants: grants, Buckets: buckets, Policy: request.Policy}
	if request.Create {
		command.Secret = &sealed
	}
	for _, given := range request.Credentials {
		if err := cmp.Or(dfs.CheckAccessKeyID(given.ID), dfs.CheckSecretAccessKey(given.Secret), checkKeyPolicy(&given.Session)); err != nil {
			return calls.Reply{}, err
		}
		added := fsm.ImportedCredential{ID: given.ID, Session: given.Session}
		if !given.Expires.IsZero() {
			added.Expires = max(1, given.Expires.UnixMilli())
		}
		if added.Secret, err = s.sealCredential(k, given.ID, given.Secret); err != nil {
			return calls.Reply{}, err
		}
		command.Add = append(command.Add, added)
	}
	_, answer, err := s.change(c, command, false)
	return calls.OK(answer), err
}

// checkKeyPolicy spares the log what Apply would refuse.
func checkKeyPolicy(text *string) (err error) {
	if text != nil && *text != "" {
		_, err = iam.ParseKeyPolicy(*text)
	}
	return err
}

// sealCredential keeps the sealed text of a secret that has not changed. The credential then keeps
// its generation, and requests under way go on.
func (s *Security) sealCredential(k *guard.Keyring, id, secret string) (access.Sealed, error) {
	var old *access.Credential
	if s.State.Read(func(state *fsm.State) { old = state.Credential(id) }); old != nil && old.Secret.By == k.Policy.InUse() {
		if known, err := k.OpenText(credentialLabel(id), old.Secret); err == nil && hmac.Equal([]byte(known), []byte(secret)) {
			return old.Secret, nil
		}
	}
	return k.SealText(credentialLabel(id), secret)
}

func credentialLabel(id string) string { return "credential " + id }

func (s *Security) getKeyPolicy(c *calls.Call) (calls.Reply, error) {
	id, err := dfs.ParseKeyID(c.PathValue("id"))
	if err != nil {
		return calls.Reply{}, err
	}
	var key *access.Key
	if s.State.Read(func(state *fsm.State) { key = state.Key(id) }); key == nil {
		return calls.Reply{}, dfs.Errorf(dfs.NotFound, "there is no key %s; 'dfs admin key ls' lists them", id)
	}
	return calls.OK(protocol.KeyPolicyReply{Policy: key.Policy.Policy.String(), Buckets: key.Policy.Root.String()}), nil
}

func (s *Security) listCredentials(*calls.Call) (calls.Reply, error) {
	var all []*access.Credential
	s.State.Read(func(state *fsm.State) { all = state.Credentials() })
	k := s.Guard.Keyring()
	return calls.OK(&calls.Stream{Write: func(e *calls.Encoder) error {
		return e.Object(protocol.CredentialsReply{Credentials: []protocol.Credential{}}, "credentials", len(all), func(i int) any {
			_, usable := k.Secret(all[i].Secret.By)
			shown := protocol.Credential{ID: all[i].ID, Key: all[i].Key, Session: all[i].Session.Policy != nil, Lost: !usable}
			if all[i].Expires != 0 {
				shown.Expires = time.UnixMilli(all[i].Expires).UTC()
			}
			return shown
		})
	}}), nil
}

func (s *Security) removeCredential(c *calls.Call) (calls.Reply, error) {
	var request protocol.NameRequest
	if err := c.Decode(&request); err != nil {
		return calls.Reply{}, err
	}
	if err := dfs.CheckAccessKeyID(request.Name); err != nil {
		return calls.Reply{}, err
	}
	c.Subject = request.Name
	_, answer, err := s.change(c, &fsm.RemoveCredential{ID: request.Name}, false)
	return calls.OK(answer), err
}

// getSigners gives a gateway the secrets that may sign for an access key ID: that of a credential,
// and the key of this name as it was printed under each secret of the cluster.
func (s *Security) getSigners(c *calls.Call) (calls.Reply, error) {
	id := c.Query.Get(protocol.QueryAccessKey)
	if err := cmp.Or(s.State.Reached(fsm.GrantsLevel), dfs.CheckAccessKeyID(id)); err != nil {
		return calls.Reply{}, err
	}
	c.Subject = id
	var key *access.Key
	var imported *access.Credential
	err := s.State.ReadAs(c.By, func(v fsm.View, state *fsm.State) error {
		serves := func(key *access.Key) bool {
			return key != nil && key.ID != dfs.Anonymous && (key.ID == c.By.Key || v.Manages(key))
		}
		if found := state.Key(dfs.KeyID(id)); serves(found) {
			key = found
		}
		if found := state.Credential(id); found != nil && serves(state.Key(found.Key)) {
			imported = found
		}
		return nil
	})
	k, reply := s.Guard.Keyring(), protocol.SignersReply{}
	if imported != nil {
		if secret, err := k.OpenText(credentialLabel(id), imported.Secret); err == nil { // else it is listed as lost
			behalf := protocol.Behalf{Key: imported.Key, Generation: imported.Generation, Credential: id}
			reply.Signers = append(reply.Signers, protocol.S3Signer{Secret: secret, Key: imported.Key, Behalf: behalf.String()})
		}
	}
	if key != nil {
		for _, text := range textsOf(k, key) {
			reply.Signers = append(reply.Signers, protocol.S3Signer{Secret: text, Key: key.ID, Behalf: protocol.Behalf{Key: key.ID, Generation: key.Generation}.String()})
		}
	}
	if err == nil && reply.Signers == nil {
		err = dfs.Errorf(dfs.NotFound, "there is no key or S3 credential %s that this gateway may serve", id)
	}
	return calls.OK(reply), err
}

// resealTexts is reseal for credentials and the tokens of webhooks.
func (s *Security) resealTexts(ctx context.Context, k *guard.Keyring, tasks *errgroup.Group) {
	var credentials []*access.Credential
	var webhooks []fsm.Webhook
	s.State.Read(func(state *fsm.State) { credentials, webhooks = state.Credentials(), state.Webhooks() })
	reseal := func(command fsm.ResealText, label string, old access.Sealed) {
		text, err := k.OpenText(label, old)
		if err != nil || text == "" || old.By == k.Policy.InUse() {
			return // what cannot be opened is lost, with or without this rotation
		}
		tasks.Go(func() (err error) {
			command.Old = old.Text
			if command.New, err = k.SealText(label, text); err == nil {
				_, err = s.State.Propose(ctx, &command, fsm.Asked{})
			}
			return err
		})
	}
	for _, c := range credentials {
		reseal(fsm.ResealText{Name: c.ID}, credentialLabel(c.ID), c.Secret)
	}
	for _, w := range webhooks {
		reseal(fsm.ResealText{Webhook: true, Name: w.Name}, guard.WebhookLabel(w.Name), w.Token)
	}
}
