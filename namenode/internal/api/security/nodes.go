package security

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// enroll gives a DataNode its certificate and its keys for access tokens. The TLS handshake has proved that the
// DataNode holds the private key of the certificate that it has presented. The first time, the DataNode must also
// prove that it has a join string, the credential with which DataNodes enrol.
func (s *Security) enroll(c *api.Request) (api.Reply, error) {
	var request protocol.EnrollRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	chain := c.TLS.PeerCertificates // the guard has seen to it that there is a certificate
	who, key := credential.Claimed(chain)
	c.Subject = string(who.ID)
	if err := s.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	if err := s.pin(c, who.ID, key, request.Proofs); err != nil {
		return api.Reply{}, err
	}
	k := s.Guard.Keyring()
	if !k.Enrolled(who.ID, key) {
		return api.Reply{}, dfs.Errorf(dfs.Unauthenticated, "DataNode %s was locked out, or the cluster knows it by another key, as after a restart with an empty directory; a server that replaces a lost one at the same address is accepted by itself, once that one counts as down; otherwise give a new machine an ID of its own, or approve this key with 'dfs admin node allow %s --key %s'", who.ID, who.ID, key.Short())
	}
	issuer := k.Issuer
	issuer.Now = s.Guard.Time()
	// The certificate names no host. Otherwise a client such as curl would accept the DataNode as a NameNode there.
	certificates, err := issuer.Certify(who, chain[0].PublicKey)
	return api.OK(protocol.EnrollReply{
		Stamp: k.Stamp, Chain: inBase64(certificates), Keys: inBase64(k.Mint.Keys(who.ID)), Epoch: k.Policy.Epoch,
		Required: k.Policy.Required, Believed: k.TLSIdentity.Believed, Dropped: k.Trust.Dropped, EncryptTraffic: k.Policy.Encrypted,
	}), err
}

func inBase64(all [][]byte) (texts []string) {
	for _, raw := range all {
		texts = append(texts, base64.StdEncoding.EncodeToString(raw))
	}
	return texts
}

// pin records a DataNode's public key in the state, unless the key is known already. One of the proofs must show
// that the DataNode has a valid join string.
func (s *Security) pin(c *api.Request, node dfs.NodeID, key dfs.Fingerprint, proofs []string) error {
	k := s.Guard.Keyring()
	enrolment, _ := k.Policy.Node(node)
	if enrolment.Key == key || slices.Contains(enrolment.Waiting, key) {
		return nil
	}
	for _, join := range k.File.Joins {
		_, believed := k.Secret(join.CA)
		provesJoin := func(proof string) bool { return join.Proves(proof, node, key) }
		if believed && slices.ContainsFunc(proofs, provesJoin) {
			s.Logger.Info("a DataNode enrols", "id", node, "key", key.Short(), "from", c.RemoteAddr)
			_, err := s.State.Propose(c.Context(), &fsm.EnrollNode{ID: node, Key: key}, fsm.RequestInfo{})
			return err
		}
	}
	return s.Guard.RefuseJoin(c.Request)
}

// decodeNode decodes and validates a request about the key of a DataNode, and makes the DataNode its subject.
func decodeNode(c *api.Request) (request protocol.NodeKeyRequest, err error) {
	if err := c.Decode(&request); err != nil {
		return request, err
	}
	if len(request.Key) > dfs.FingerprintLength || strings.Trim(string(request.Key), "0123456789abcdef") != "" {
		return request, dfs.Errorf(dfs.Invalid, "the key of a DataNode is named by the hexadecimal digits that its log shows")
	}
	request.ID, err = dfs.ParseNodeID(string(request.ID))
	c.Subject = string(request.ID)
	return request, err
}

// allowNode approves a key that a known DataNode has newly presented.
func (s *Security) allowNode(c *api.Request) (api.Reply, error) {
	request, err := decodeNode(c)
	if err != nil {
		return api.Reply{}, err
	}
	_, response, err := s.change(c, &fsm.AllowNode{ID: request.ID, Key: request.Key}, endTokensIfNeeded)
	return api.OK(response), err
}

// revokeNode locks a DataNode out. It also ends all chunk access tokens, because the DataNode's commands have given
// it tokens for other DataNodes.
func (s *Security) revokeNode(c *api.Request) (api.Reply, error) {
	request, err := decodeNode(c)
	if err != nil {
		return api.Reply{}, err
	}
	_, response, err := s.change(c, &fsm.RevokeNode{ID: request.ID}, endTokensNow)
	return api.OK(response), err
}
