package plan

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrFileTooLarge is the cause of a rejection because the DataNodes have no space for PlaceRequest.FileSize.
var ErrFileTooLarge = errors.New("the file cannot fit")

// filePieces is the number of equal pieces as which checkFile places a file, however many chunks the file has.
const filePieces = 256

// checkFile rejects an upload early if the rest of its file could not be placed. It simulates the placement with
// the real placer, which knows the racks, and accepts the minimum number of replicas. In doubt the file fits:
// nodes that are away may return, and chunks in flight may never arrive.
func checkFile(nodes []Node, request PlaceRequest, random *rand.Rand) error {
	if request.FileSize <= int64(request.Chunks)*request.ChunkSize {
		return nil // the chunks of this request cover the file, so placing them is check enough
	}
	piece := request.FileSize / filePieces
	trial := &placer{request: PlaceRequest{ChunkSize: max(1, piece), Replication: request.Replication}, random: random}
	for _, n := range nodes {
		if n.InService() {
			// Add one piece, because real chunks can use a remainder of the space that is too small for a piece.
			usable := n.Usable + n.FreedByCoding + piece
			trial.nodes = append(trial.nodes, Node{Node: n.Node, Usable: usable})
		}
	}
	// Only 95 % of the pieces must fit, because the real placement may fill the nodes more evenly than this trial.
	for range filePieces * 95 / 100 {
		if len(trial.next()) < dfs.MinReplicas(request.Replication) {
			message := fmt.Sprintf("the DataNodes have no space for a file of %d MiB with replication %d: %s", request.FileSize>>20, request.Replication, makeRoom)
			return &dfs.Error{Code: dfs.NoSpace, Message: message, Cause: ErrFileTooLarge}
		}
	}
	return nil
}
