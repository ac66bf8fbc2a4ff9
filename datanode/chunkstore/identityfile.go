package chunkstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// identity.json records which DataNode and cluster a data directory belongs to, how often that DataNode was
// started, and the newest leader that it has accepted. Start reading at IdentityDocument.

// IdentityFile is the name of the file in a data directory.
const IdentityFile = owner.IdentityFile

const identityFormat = 1

// Identity says which DataNode a set of data directories belongs to. It is stored only in those directories, so
// that a copied, emptied or exchanged disk is noticed.
type Identity struct {
	Format      int           `json:"format"`          // 1
	Role        dfs.Role      `json:"role"`            // datanode; "" from an earlier version
	Instance    string        `json:"instance"`        // random, 32 hexadecimal digits
	NodeID      dfs.NodeID    `json:"node_id"`         // the DataNode that the directories belong to
	ClusterID   dfs.ClusterID `json:"cluster_id"`      // "" until the first NameNode answered
	Incarnation uint64        `json:"incarnation"`     // how often the node was started
	Generation  uint64        `json:"generation"`      // of the newest leader accepted; 0 from an earlier version
	Term        uint64        `json:"term"`            // of that leader
	Trust       *dfs.Trust    `json:"trust,omitempty"` // nil until the node is started with a secret
	Pairs       bool          `json:"pairs,omitempty"` // the cluster may keep two shards of a stripe on this node
}

// Era orders leaders: by the generation of the cluster's history that they
// continue, and within it by their terms.
type Era struct {
	Generation uint64
	Term       uint64
}

// Era returns the era of the newest leader that the node has accepted.
func (i *Identity) Era() Era { return Era{Generation: i.Generation, Term: i.Term} }

// Before tells whether e is earlier than next: it has a lower generation, or the same one and a lower term.
func (e Era) Before(next Era) bool {
	return e.Generation < next.Generation || e.Generation == next.Generation && e.Term < next.Term
}

// String names the era in messages.
func (e Era) String() string {
	if e.Generation == 0 {
		return fmt.Sprintf("term %d", e.Term)
	}
	return fmt.Sprintf("term %d of generation %d", e.Term, e.Generation)
}

// NewIdentity is the identity of a node whose directories are all new.
func NewIdentity(node dfs.NodeID) Identity {
	return Identity{Format: identityFormat, Instance: dfs.RandomHex(), NodeID: node}
}

// IdentityDocument is identity.json: the identity, which all directories of a node
// share, and which of them this one is.
type IdentityDocument struct {
	Identity
	Volume  string         `json:"volume,omitempty"`  // random, 32 hexadecimal digits; "" from an earlier version
	Volumes []VolumeRecord `json:"volumes,omitempty"` // all directories of the node at its last start
}

// VolumeRecord is a directory that the node has used.
type VolumeRecord struct {
	ID  string `json:"id"`
	Dir string `json:"dir"` // absolute
}

// ReadIdentity reads the file of a data directory. It fails with fs.ErrNotExist when there is
// none, Corrupt when it makes no sense, and else like disk.Unreadable.
func ReadIdentity(dir string) (IdentityDocument, error) {
	content, err := owner.ReadIdentity(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return IdentityDocument{}, err
	case dfs.CodeOf(err) == dfs.Corrupt:
		return IdentityDocument{}, dfs.Errorf(dfs.Corrupt, "%w; put back the one that was there, or choose another -data-dir (on a server, give it up with --drop-data-dir)", err)
	case err != nil:
		return IdentityDocument{}, disk.Unreadable(dir, err)
	}
	found, err := decodeIdentity(content)
	if err != nil {
		return IdentityDocument{}, dfs.Errorf(dfs.Corrupt, "%s is damaged (%w); put back the one that was there, or choose another -data-dir (on a server, give it up with --drop-data-dir)", filepath.Join(dir, IdentityFile), err)
	}
	return found, nil
}

func decodeIdentity(content []byte) (IdentityDocument, error) {
	var found IdentityDocument
	if err := json.Unmarshal(content, &found); err != nil {
		return IdentityDocument{}, err
	}
	if found.Format != identityFormat {
		return IdentityDocument{}, fmt.Errorf("format %d is not known", found.Format)
	}
	if found.Role != "" && found.Role != dfs.RoleDataNode {
		return IdentityDocument{}, fmt.Errorf("it is of a %.40q", string(found.Role))
	}
	if _, err := dfs.ParseNodeID(string(found.NodeID)); err != nil {
		return IdentityDocument{}, err
	}
	if !dfs.IsRandomHex(found.Instance) {
		return IdentityDocument{}, errors.New("the instance is not 32 hexadecimal digits")
	}
	if found.ClusterID != "" {
		if _, err := dfs.ParseClusterID(string(found.ClusterID)); err != nil {
			return IdentityDocument{}, err
		}
	}
	if found.Volume != "" && !dfs.IsRandomHex(found.Volume) {
		return IdentityDocument{}, errors.New("the volume is not 32 hexadecimal digits")
	}
	if len(found.Volumes) > disk.MaxDisks {
		return IdentityDocument{}, fmt.Errorf("it lists %d volumes, more than %d", len(found.Volumes), disk.MaxDisks)
	}
	for _, record := range found.Volumes {
		if !dfs.IsRandomHex(record.ID) || !filepath.IsAbs(record.Dir) {
			return IdentityDocument{}, errors.New("a volume in the list is invalid")
		}
	}
	return found, nil
}

// Encode returns what the file is to contain.
func (d IdentityDocument) Encode() ([]byte, error) {
	content, err := json.MarshalIndent(d, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("encode the identity: %w", err)
	}
	return append(content, '\n'), nil
}

// TrustRevision returns the revision of Trust, or 0 if there is none. Of two identities, the one with the higher
// revision has the newer Trust.
func (i *Identity) TrustRevision() uint64 {
	if i.Trust == nil {
		return 0
	}
	return i.Trust.Revision
}
