package accesstoken

import (
	"net/http"
	"net/url"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Mint makes the access tokens of one epoch. All NameNodes make the same ones, so a failover
// invalidates none. A Mint never changes. A NameNode without a secret has the nil Mint, which makes no tokens.
type Mint struct {
	roots    [][32]byte
	epoch    uint64
	required bool
	enrolled map[dfs.NodeID]dfs.Fingerprint
	keys     map[dfs.NodeID][]byte // the signing key for each enrolled DataNode, derived from roots[0]
}

// NewMint makes a Mint for the DataNodes that are enrolled with these public keys. Roots has one root key for each
// secret of the cluster, and the first one signs. With required, a DataNode that is not enrolled is locked out;
// without, it needs no access token.
func NewMint(roots [][32]byte, epoch uint64, enrolled map[dfs.NodeID]dfs.Fingerprint, required bool) *Mint {
	m := &Mint{roots: roots, epoch: epoch, required: required, enrolled: enrolled, keys: make(map[dfs.NodeID][]byte, len(enrolled))}
	for node := range enrolled {
		m.keys[node] = m.Keys(node)[0]
	}
	return m
}

// Keys derives the keys with which a DataNode checks access tokens, one for each root.
func (m *Mint) Keys(node dfs.NodeID) (keys [][]byte) {
	for _, root := range m.roots {
		key := sum(root[:], nil, "node", string(node), string(m.enrolled[node]))
		keys = append(keys, key[:])
	}
	return keys
}

// AccessToken makes an access token for a DataNode, "" when it needs none.
func (m *Mint) AccessToken(node dfs.NodeID, scope Scope) protocol.AccessToken {
	if m == nil {
		return ""
	}
	key, enrolled := m.keys[node]
	if !enrolled {
		if !m.required {
			return ""
		}
		// The DataNode is locked out. It was never given this key, so the caller will accept no response from it.
		key = m.Keys(node)[0]
	}
	head := string(scope.appendHead(make([]byte, 0, maxHeadSize), m.epoch))
	return protocol.AccessToken(head + "." + accessTokenSecret(key, head, scope.Chunk).String())
}

// Targets returns the targets with an access token each, and without those that are locked out.
func (m *Mint) Targets(targets []protocol.Target, scope Scope) []protocol.Target {
	if m == nil {
		return targets
	}
	signed := make([]protocol.Target, 0, len(targets))
	for _, target := range targets {
		if _, enrolled := m.keys[target.ID]; enrolled || !m.required {
			target.Ticket = m.AccessToken(target.ID, scope)
			signed = append(signed, target)
		}
	}
	return signed
}

// SignPut returns the protocol.HeaderGrant of a request that stores a chunk with this size and checksum
// on a DataNode. Unlike an access token, it allows no other request. It is "" where no access token is needed.
func (m *Mint) SignPut(node dfs.NodeID, chunk protocol.ChunkInfo) string {
	r := &http.Request{
		Method:        protocol.PutChunk.Method,
		URL:           &url.URL{Path: protocol.PutChunk.Path(chunk.ID.String())},
		ContentLength: chunk.Size,
		Header:        make(http.Header),
	}
	r.Header.Set(protocol.HeaderChecksum, chunk.CRC32C.String())
	token := m.AccessToken(node, Scope{Operation: Write, Chunk: chunk.ID, MaxSize: chunk.Size})
	entry, _ := entryFor(r, token)
	return entry
}

// Claim returns the proof that a chunk ID from a pool, a stock of IDs for small files, was handed out to a user's
// key. Without that proof, another user could guess the ID and use it. The operator, whose key is "", needs no claim.
func (m *Mint) Claim(key dfs.KeyID, pool dfs.UploadID, chunk dfs.ChunkID) string {
	if key == "" {
		return ""
	}
	return claimOf(m.roots[0], key, pool, chunk).String()
}

// CheckClaim refuses what Claim has not made. Errors: dfs.Forbidden.
func (m *Mint) CheckClaim(claim string, key dfs.KeyID, pool dfs.UploadID, chunk dfs.ChunkID) error {
	madeWith := func(root [32]byte) bool { return claimOf(root, key, pool, chunk).is(claim) }
	if key == "" || slices.ContainsFunc(m.roots, madeWith) {
		return nil
	}
	return dfs.Errorf(dfs.Forbidden, "chunk %s was not handed out to key %s; send the claim that POST /files gave with it, or ask again if the secret was rotated since", chunk, key)
}

func claimOf(root [32]byte, key dfs.KeyID, pool dfs.UploadID, chunk dfs.ChunkID) tag {
	return mac(root[:], nil, "claim", string(key), pool.String(), chunk.String())
}
