package plan

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrFileTooLarge is the cause of a rejection for PlaceRequest.FileSize.
var ErrFileTooLarge = errors.New("the file cannot fit")

// filePieces is how many large chunks stand for a file in a trial.
const filePieces = 256

// checkFile rejects an upload early if the rest of its file could not be placed. It simulates the placement with
// the real placer, which knows the racks, and accepts the minimum number of replicas. In doubt the file fits:
// nodes that are away may return, and chunks in flight may never arrive.
func checkFile(nodes []Node, request PlaceRequest, random *rand.Rand) error {
	if request.FileSize <= int64(request.Chunks)*request.ChunkSize {
		return nil
	}
	piece := request.FileSize / filePieces
	trial := &placer{request: PlaceRequest{ChunkSize: max(1, piece), Replication: request.Replication}, random: random}
	for _, n := range nodes {
		if n.InService() {
			trial.nodes = append(trial.nodes, Node{Node: n.Node, Usable: n.Usable + n.FreedByCoding + piece}) // real chunks can use the remainder
		}
	}
	for range filePieces * 95 / 100 { // another draw may fill the nodes more evenly
		if len(trial.next()) < dfs.MinReplicas(request.Replication) {
			message := fmt.Sprintf("the DataNodes have no space for a file of %d MiB with replication %d: %s", request.FileSize>>20, request.Replication, makeRoom)
			return &dfs.Error{Code: dfs.NoSpace, Message: message, Cause: ErrFileTooLarge}
		}
	}
	return nil
}
