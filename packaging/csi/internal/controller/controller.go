package controller

import (
	"context"
	"strings"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/packaging/csi/internal/plugin"
	"github.com/dfs-go/dfs-go/packaging/csi/internal/volumes"
)

const (
	maxName     = 128      // bytes of a string in CSI
	tokenPrefix = "after:" // of a paging token; the last ID follows
)

// Service implements csi.ControllerServer.
type Service struct {
	csi.UnimplementedControllerServer
	store   *volumes.Store
	log     hclog.Logger
	life    context.Context // of all changes; ends with Close
	end     context.CancelFunc
	changes sync.WaitGroup // the goroutines that the method change has started
}

// New returns the service for a store.
func New(store *volumes.Store, log hclog.Logger) *Service {
	life, end := context.WithCancel(context.Background())
	return &Service{store: store, log: log, life: life, end: end}
}

// Close cancels the changes that have outlived their calls, and waits for them. No call may be under way.
func (s *Service) Close() {
	s.end()
	s.changes.Wait()
}

// change runs work to its end, even if the caller stops waiting. Otherwise a copy that takes longer than the
// caller's timeout would start over at each retry. Retries that arrive meanwhile fail on the lock that work holds.
func (s *Service) change(ctx context.Context, work func(context.Context) error) error {
	done := make(chan error)
	s.changes.Go(func() {
		err := work(s.life)
		select {
		case done <- err:
		case <-ctx.Done():
			if err != nil {
				s.log.Warn("a change has failed after the end of its call", "error", err)
			}
		}
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
}

// ControllerGetCapabilities implements csi.ControllerServer.
func (s *Service) ControllerGetCapabilities(context.Context, *csi.ControllerGetCapabilitiesRequest) (*csi.ControllerGetCapabilitiesResponse, error) {
	response := new(csi.ControllerGetCapabilitiesResponse)
	for _, kind := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		csi.ControllerServiceCapability_RPC_LIST_VOLUMES,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	} {
		rpc := &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}}
		response.Capabilities = append(response.Capabilities, &csi.ControllerServiceCapability{Type: rpc})
	}
	return response, nil
}

func checkName(name string) error {
	if len(name) > maxName {
		return plugin.Invalid("the name has %d bytes; at most %d are allowed", len(name), maxName)
	}
	return plugin.Required("name", name)
}

// parsePage reads starting_token and max_entries of a listing. "" is the start, and 0 is no limit.
func parsePage(token string, limit int32) (volumes.Page, error) {
	if limit < 0 {
		return volumes.Page{}, plugin.Invalid("max_entries is negative")
	}
	after, ours := strings.CutPrefix(token, tokenPrefix)
	if token != "" && !ours {
		return volumes.Page{}, status.Errorf(codes.Aborted, "%.80q is no starting_token of this driver; list from the start", token)
	}
	return volumes.Page{After: after, Limit: int(limit)}, nil
}
