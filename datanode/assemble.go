package datanode

import (
	"net/http"

	"github.com/dfs-go/dfs-go/datanode/internal/maintenance"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// assembliesAtATime is how many chunks are put together at once. Each lies in memory.
const assembliesAtATime = 4

// assemble serves the leader's request to build and store a chunk from ranges of other chunks.
func (s *server) assemble(w http.ResponseWriter, r *http.Request) error {
	var request protocol.AssembleRequest
	account := s.budget.Open(admission.Address(r.RemoteAddr))
	defer account.Close()
	if err := s.decode(w, r, protocol.Assemble, &account, &request); err != nil {
		return err
	}
	if err := maintenance.CheckAssembly(&request); err != nil {
		return err
	}
	for i := range request.Ranges {
		request.Ranges[i].Locations = s.forward.nodes.resolve(r.Context(), request.Ranges[i].Locations)
	}
	place, err := s.assemblies.take(w, r, neverCut)
	if err != nil {
		return err
	}
	defer place.release()
	info, err := s.maintenance.Assemble(r.Context(), &request)
	if err != nil {
		return err
	}
	protocol.WriteJSON(w, http.StatusOK, protocol.ChunkInfo{ID: info.ID, Size: info.Size, CRC32C: info.CRC32C})
	return nil
}
