package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	namePrefix   = "dfs-"
	nameSuffix   = ".dfsbackup"
	shortCluster = 8 // characters of its ID in the name of a backup
)

// ownPrefix is how the names of all backups of one NameNode begin.
func ownPrefix(cluster dfs.ClusterID, id dfs.NodeID) string {
	return namePrefix + string(cluster[:min(shortCluster, len(cluster))]) + "-" + string(id) + "-"
}

// Name is what a backup that a NameNode makes at a log index is called.
func Name(cluster dfs.ClusterID, id dfs.NodeID, index uint64) string {
	return fmt.Sprintf("%s%d%s", ownPrefix(cluster, id), index, nameSuffix)
}

// IsName tells whether a name may have come from Name, with EncryptedSuffix or without.
func IsName(name string) bool {
	return strings.HasPrefix(name, namePrefix) && strings.HasSuffix(strings.TrimSuffix(name, EncryptedSuffix), nameSuffix)
}

// Precedes tells whether two names are those of backups of one NameNode, and the first has the lower index.
func Precedes(earlier, later string) bool {
	prefix := later[:strings.LastIndexByte(later, '-')+1] // as from ownPrefix
	a, okEarlier := indexIn(earlier, prefix)
	b, okLater := indexIn(later, prefix)
	return okEarlier && okLater && a < b
}

// IsNameOf tells whether a name is that of a backup which one NameNode has made.
func IsNameOf(name string, cluster dfs.ClusterID, id dfs.NodeID) bool {
	_, ok := indexIn(name, ownPrefix(cluster, id))
	return ok
}

// encryptedName is Name for an encrypted backup, which must be possible to order by its name alone, without the key.
// A restore may set the index back, so after a restore the name has the generation too.
func encryptedName(cluster dfs.ClusterID, id dfs.NodeID, generation, index uint64) string {
	if generation == 0 {
		return Name(cluster, id, index) + EncryptedSuffix
	}
	return fmt.Sprintf("%s%d.g%d%s%s", ownPrefix(cluster, id), index, generation, nameSuffix, EncryptedSuffix)
}

var encryptedEnding = regexp.MustCompile(`-(\d+)(?:\.g(\d+))?\.dfsbackup\.age$`)

// parseEncryptedName returns the generation and index in a name from encryptedName.
func parseEncryptedName(name string) (generation, index uint64, ok bool) {
	match := encryptedEnding.FindStringSubmatch(name)
	if match == nil {
		return 0, 0, false
	}
	index, badIndex := strconv.ParseUint(match[1], 10, 64)
	generation, badGeneration := strconv.ParseUint(cmp.Or(match[2], "0"), 10, 64)
	return generation, index, badIndex == nil && badGeneration == nil
}

// isNoNewer tells whether the name of an encrypted backup proves that it is of this cluster, and not newer than
// other.
func isNoNewer(name string, cluster dfs.ClusterID, other *keptBackup) bool {
	generation, index, ok := parseEncryptedName(name)
	clusterPrefix := strings.TrimSuffix(ownPrefix(cluster, ""), "-") // "dfs-CLUSTER-"
	order := cmp.Or(cmp.Compare(generation, other.generation), cmp.Compare(index, other.index))
	return ok && strings.HasPrefix(name, clusterPrefix) && order <= 0
}
