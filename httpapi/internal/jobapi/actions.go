package jobapi

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) cancelJob(x *rest.Exchange, body rest.Body[api.JobCancelRequest]) (*model.Job, error) {
	cmd := &command.Cancel{Job: x.ID, ExpectedRev: x.Precondition.ExpectedRev}
	if err := body.Decode(rest.Fields{rest.ReasonField(&cmd.Reason), rest.BoolField("force", &cmd.Force)}); err != nil {
		return nil, err
	}
	return backend.Change(h.Backend, x, cmd, h.getJob)
}

func (h *Handler) jobPauseRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/jobs/{id}/pause",
			OperationID: "pauseJob",
			Permission:  access.Submit,
			Summary:     "Pause a job",
			Description: "Prevents a waiting job from starting until you resume it or the pause expires. While paused, the job is in the scheduled state " +
				"and has the paused field. It then returns to its original place in the queue. Pausing does not extend expires_at. " +
				"You cannot pause a running job (409). Cancel it instead, or pause its queue or type. " +
				"You also cannot pause a job that will end when its saga has rolled back (409).",
			Revision:     h.revision,
			BodyOptional: true,
			Returns:      "The updated job.",
			CurlExample:  `$ORRERY/v1/jobs/42/pause --json '{"reason":"the customer asked","for":"2h"}'`,
			Handler:      backend.Pause(h.Backend, h.setJobPaused),
		},
		{
			Pattern:     "POST /v1/jobs/{id}/resume",
			OperationID: "resumeJob",
			Permission:  access.Submit,
			Summary:     "Resume a job",
			Revision:    h.revision,
			Returns:     "The updated job.",
			CurlExample: `-X POST $ORRERY/v1/jobs/42/resume`,
			Handler:     backend.Resume(h.setJobPaused),
		},
	}
}

func (h *Handler) setJobPaused(x *rest.Exchange, p backend.PauseRequest) (*model.Job, error) {
	return backend.Change(h.Backend, x, &command.PauseJob{
		Job:         x.ID,
		Paused:      p.Paused,
		Reason:      p.Reason,
		Until:       p.Until,
		ExpectedRev: x.Precondition.ExpectedRev,
	}, h.getJob)
}

func (h *Handler) signalRoutes() []rest.Route {
	return []rest.Route{{
		Pattern:     "POST /v1/jobs/{id}/signals/{name}",
		OperationID: "signalJob",
		Permission:  access.Submit,
		Summary:     "Send a signal to a job",
		Description: "The request body is delivered to the first step of the job that waits for a signal with this name. " +
			"If no step is waiting yet, the signal is stored until one does.",
		MaxBodyBytes: job.MaxSignalBytes,
		Revision:     h.revision,
		BodyOptional: true,
		Returns:      "The updated job.",
		CurlExample:  `-X POST $ORRERY/v1/jobs/42/signals/approved --json '{"by":"ann"}'`,
		Handler:      rest.InOut(h.signalJob),
	}}
}

func (h *Handler) signalJob(x *rest.Exchange, body rest.Body[rest.SignalPayloadSchema]) (*model.Job, error) {
	payload, err := body.SignalPayload()
	if err != nil {
		return nil, err
	}
	return backend.Change(h.Backend, x, &command.SignalJob{
		Job:         x.ID,
		Name:        x.Name,
		Payload:     payload,
		ExpectedRev: x.Precondition.ExpectedRev,
	}, h.getJob)
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row, err := h.FindJob(x, x.ID); err == nil {
		return row.Rev
	}
	return 0
}

func (h *Handler) promoteJob(x *rest.Exchange) (*model.Job, error) {
	return backend.Change(h.Backend, x, &command.Promote{Job: x.ID, ExpectedRev: x.Precondition.ExpectedRev}, h.getJob)
}

func (h *Handler) rollBackJob(x *rest.Exchange) (*model.Job, error) {
	return backend.Change(h.Backend, x, &command.RollBackJob{Job: x.ID, ExpectedRev: x.Precondition.ExpectedRev}, h.getJob)
}

// releaseWait limits how long a release waits for the leader to end a lost agent's attempt.
const releaseWait = 5 * time.Second

func (h *Handler) releaseJob(x *rest.Exchange) (*model.Job, error) {
	if err := h.Commit(x, &command.ReleaseJob{Job: x.ID, ExpectedRev: x.Precondition.ExpectedRev}, nil); err != nil {
		return nil, err
	}

	// The leader ends a lost agent's attempt in a later entry. Wait for it, so that the response shows the outcome.
	const terminalOnly = false
	isSettled := func(j *model.Job) bool { return !h.Machine.AwaitsLease(j) }
	if _, err := backend.AwaitRow(h.Backend, x, x.ID, releaseWait, terminalOnly, h.Machine.Job, isSettled); err != nil {
		return nil, err
	}
	return h.getJob(x)
}
