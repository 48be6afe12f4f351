package httpapi

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler"
)

var errReadOnly = job.Errorf(job.Forbidden, "read_only_backup", "this is a read-only backup, which accepts no changes and no agents").
	WithHint("connect to the live cluster instead")

// makeReadOnly replaces the dependencies that assume a live cluster.
func (cfg *Config) makeReadOnly() {
	cfg.Node = readOnlyNode{cfg.Node}
	cfg.Scheduler = stoppedScheduler{cfg.Scheduler}
	cfg.ChannelError = nil
	cfg.CheckHealth = func(context.Context) api.HealthReport {
		return api.HealthReport{Status: "ok", CheckedAt: cfg.BackupTime, Conditions: []api.Condition{}}
	}
}

// needsLiveCluster reports whether a route changes something or connects an agent.
func needsLiveCluster(rt *rest.Route) bool {
	isWrite := rt.Method != http.MethodGet && !rt.IsRead()
	return isWrite || rt.Path == wire.ConnectPath
}

// readOnlyNode rejects the writes that are side effects of a request, such as sessions and audit entries.
type readOnlyNode struct{ Node }

func (readOnlyNode) Propose(context.Context, ...command.Item) ([]command.Result, error) {
	return nil, errReadOnly
}

type stoppedScheduler struct{ Scheduler }

func (stoppedScheduler) Explain(context.Context, job.ID) ([]scheduler.WaitReason, error) {
	return nil, job.Errorf(job.Invalid, errReadOnly.Code, "this is a read-only backup, in which nothing runs")
}
