package leader

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// SetMaintenance announces a planned absence of a DataNode, during which repair does not replace its replicas. It
// returns when that period ends.
func (v *Services) SetMaintenance(ctx context.Context, request *protocol.MaintenanceRequest, info fsm.RequestInfo) (until time.Time, err error) {
	if err := v.lock.take(ctx); err != nil {
		return until, err
	}
	defer v.lock.release()
	node, err := v.dataNode(ctx, request.ID)
	if err != nil {
		return until, err
	}
	if node.Service != fsm.InService && request.Seconds > 0 && !request.Restart {
		return until, dfs.Errorf(dfs.Conflict, "%s is %s, so repair never waits for it; 'dfs admin undrain %s' puts it back into service", node.ID, ServiceOf(node.Service), node.ID)
	}
	command := &fsm.SetMaintenance{Node: node.Num, Seconds: request.Seconds, Restart: request.Restart}
	if _, err := v.Propose(ctx, command, info); err != nil {
		return until, err
	}
	v.repair.Unsettle()
	v.logger.Info("the maintenance of a DataNode is changed", "id", node.ID, "for", time.Duration(request.Seconds)*time.Second, "restart", request.Restart)
	node, err = v.dataNode(ctx, request.ID)
	return node.ExpectedUntil(v.now()), err
}
