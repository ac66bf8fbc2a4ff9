package security

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/calls"
	"github.com/dfs-go/dfs-go/namenode/guard"
)

// exportAccess returns all keys, credentials and webhooks with their secrets.
func (s *Security) exportAccess(c *calls.Call) (calls.Reply, error) {
	if c.Mode.HasSecret() {
		return s.secured(s.unsealAll)(c)
	}
	return s.unsealAll(c)
}

func (s *Security) unsealAll(c *calls.Call) (calls.Reply, error) {
	var keys []*access.Key
	var credentials []*access.Credential
	var webhooks []fsm.Webhook
	err := s.State.ReadAs(c.By, func(v fsm.View, state *fsm.State) error {
		if !v.Anywhere(dfs.RightBackupKeys) {
			return dfs.Errorf(dfs.Forbidden, "key %s may not export keys; it needs the grant %s", v.Key(), dfs.RightBackupKeys)
		}
		keys, credentials, webhooks = state.Keys(), state.Credentials(), state.Webhooks()
		return nil
	})
	if err != nil {
		return calls.Reply{}, err
	}
	k := s.Guard.Keyring()
	all := dfs.ArchivedAccess{Keys: []dfs.ArchivedKey{}}
	for _, key := range keys {
		texts := textsOf(k, key)
		if texts == nil && key.ID != dfs.Anonymous {
			all.Lost = append(all.Lost, "key "+string(key.ID))
			continue
		}
		all.Keys = append(all.Keys, dfs.ArchivedKey{
			ID: key.ID, Texts: texts[:min(len(texts), access.MaxKeyForms)], Maker: key.Maker, Root: key.Root.String(), Grants: dfs.FormatGrants(key.Grants),
			Policy: key.Policy.Policy.String(), Buckets: key.Policy.Root.String(),
		})
	}
	for _, pair := range credentials {
		secret, err := k.OpenText(credentialLabel(pair.ID), pair.Secret)
		if err != nil {
			all.Lost = append(all.Lost, credentialLabel(pair.ID))
			continue
		}
		all.Credentials = append(all.Credentials, dfs.ArchivedCredential{
			ID: pair.ID, Key: pair.Key, Secret: secret, Session: pair.Session.Policy.String(), Buckets: pair.Session.Root.String(), Expires: pair.Expires,
		})
	}
	for _, w := range webhooks {
		token, err := k.OpenText(guard.WebhookLabel(w.Name), w.Token)
		if err != nil {
			all.Lost = append(all.Lost, guard.WebhookLabel(w.Name))
			continue
		}
		all.Webhooks = append(all.Webhooks, dfs.ArchivedWebhook{Name: w.Name, URL: w.URL, Token: token})
	}
	return calls.OK(all), nil
}

// textsOf returns a key as it was printed under each secret of this cluster, and in the clusters
// that it was restored from; nil when its secret is lost.
func textsOf(k *guard.Keyring, key *access.Key) (texts []string) {
	opened, err := k.Open(key)
	if err != nil {
		return nil
	}
	for _, secret := range slices.Backward(k.Policy.Secrets) {
		opened.CA = secret.Fingerprint
		texts = append(texts, opened.Text())
	}
	for _, form := range key.Forms {
		opened.CA, opened.Generation = form.CA, form.Generation
		texts = append(texts, opened.Text())
	}
	return texts
}

func (s *Security) restoreKey(c *calls.Call) (calls.Reply, error) {
	var request dfs.ArchivedKey
	if err := decodeAbout(c, &request, &request.ID); err != nil {
		return calls.Reply{}, err
	}
	if len(request.Texts) == 0 || len(request.Maker) > dfs.MaxNameLength {
		return calls.Reply{}, dfs.Errorf(dfs.Invalid, "key %s has no text, or a maker that is no key", request.ID)
	}
	var secret credential.KeySecret
	var forms []access.KeyForm
	for _, text := range request.Texts {
		key, err := credential.ParseKey(text)
		if err != nil || key.ID != request.ID || forms != nil && !key.Secret.Equal(secret) {
			return calls.Reply{}, dfs.Errorf(dfs.Invalid, "the texts are not all forms of key %s", request.ID)
		}
		secret = key.Secret
		forms = append(forms, access.KeyForm{CA: key.CA, Generation: key.Generation})
	}
	root, badRoot := dfs.ParsePath(request.Root)
	buckets, badBuckets := dfs.ParsePath(cmp.Or(request.Buckets, dfs.BucketsDir))
	grants, badGrant := dfs.ParseGrants(request.Grants)
	sealed, err := s.Guard.Keyring().Seal(request.ID, secret)
	if err := cmp.Or(badRoot, badBuckets, badGrant, err, checkKeyPolicy(&request.Policy)); err != nil {
		return calls.Reply{}, err
	}
	_, err = s.State.Propose(c.Context(), &fsm.RestoreKey{
		Key:   fsm.AddKey{ID: request.ID, Secret: sealed, Root: root, Grants: grants},
		Maker: string(request.Maker), Policy: request.Policy, Buckets: buckets, Forms: forms,
	}, c.Asked())
	return calls.OK(protocol.Empty{}), err
}
