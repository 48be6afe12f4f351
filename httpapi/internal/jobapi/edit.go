package jobapi

import (
	"cmp"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/wording"
)

func (h *Handler) jobEditRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "PATCH /v1/jobs/{id}",
			OperationID: "patchJob",
			Permission:  access.Submit,
			Summary:     "Update a waiting job",
			Description: "Changes the priority, queue, start time, payload or pinned version of a job. Omitted fields are unchanged, and changes take effect immediately. " +
				"You cannot update a job that has been dispatched or has finished (409, wrong_state), except for the pinned version of a job that can be retried. " +
				"You cannot change the payload or queue of a job that executes a workflow step (409, job_owned_by_run). " +
				"You cannot change the payload of a job that has saved durable steps or a checkpoint (409, job_has_progress). " +
				"To change the payload or queue of a job in the dead-letter queue, use POST /v1/dead-letters/retry. A job that moves to another queue keeps its age, so it does not go to the back of the new queue. " +
				"A start time is rejected if it would have no effect, as for a job that is suspended in a durable step (400, job_not_delayed). " +
				"A new payload must match the schema of the job's type (400, invalid_payload). " +
				"An update is rejected if it would change a value used to detect duplicates of the job, or a key that was computed from an expression (400, key_changed).",
			MaxBodyBytes: rest.MaxSubmissionBodyBytes,
			Revision:     h.revision,
			Returns:      "The updated job.",
			CurlExample:  `-X PATCH $ORRERY/v1/jobs/42 --json '{"priority":9,"run_at":null}'`,
			Handler:      rest.InOut(h.patchJob),
		},
		{
			Pattern:     "DELETE /v1/jobs/{id}",
			OperationID: "deleteJob",
			Permission:  access.Operate,
			Summary:     "Delete a finished job",
			Description: "Also deletes the job's attempts, log and idempotency key. " +
				"Returns 409 (rollback_owed), with the steps that are not undone, if the job's saga is undecided, or its rollback has stopped or was skipped by a forced cancellation.",
			Params:      []rest.Param{{Name: "force", Kind: "boolean", Doc: "Delete the job even if it owes a rollback."}},
			Revision:    h.revision,
			Returns:     "The job was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/jobs/42`,
			Handler:     rest.Do(h.deleteJob),
		},
	}
}

// DecodeJobPatch decodes a job edit. Setting run_at or delay to null makes the job ready to start
// immediately. A null value for any other field is an error.
func DecodeJobPatch(d *rest.Decoder, p rest.FieldPath, raw []byte) (change job.JobChange) {
	errorsBefore := len(d.FieldErrors)
	d.Object(p, raw, rest.Fields{
		rest.FuncField("priority", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			change.Priority = new(int(d.Integer(p, value, 0, job.MaxPriority)))
		}),
		rest.ValueField("queue", &change.Queue, decodeNonEmptyString),
		rest.ValueField("pinned_version", &change.PinnedVersion, decodeNonEmptyString),
		rest.TimeField("run_at", &change.RunAt),
		rest.FuncField("delay", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			change.Delay = d.Duration(p, value, true)
			if change.Delay == 0 {
				change.RunAt = runImmediatelyTime
			}
		}),
		rest.RawJSONField("payload", &change.Payload),
		rest.FuncField("payload_bytes", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			before := len(d.FieldErrors)
			change.PayloadBytes = d.Base64(p, value)
			if len(change.PayloadBytes) == 0 && len(d.FieldErrors) == before {
				d.AddErrorf("invalid_value", p, "is empty; specify a value or omit the field")
			}
		}),
	})
	if len(d.FieldErrors) > errorsBefore {
		return change
	}

	decodeNullFields(d, p, raw, &change)
	d.AddInvalid(p, model.ValidateJobEdit(&change))
	return change
}

// decodeNullFields handles the fields of a job edit whose value is null, which Decoder.Object skips.
func decodeNullFields(d *rest.Decoder, p rest.FieldPath, raw []byte, change *job.JobChange) {
	for name, value := range jsonscan.Fields(jsonscan.Trim(raw)) {
		if !rest.IsNull(value) {
			continue
		}
		if name == "run_at" || name == "delay" {
			change.RunAt = runImmediatelyTime
		} else {
			d.AddErrorf("invalid_value", rest.FieldAt(p.String(), name), "cannot be null; specify a value or omit the field")
		}
	}
}

func decodeNonEmptyString(d *rest.Decoder, p rest.FieldPath, value []byte) string {
	s := d.String(p, value)
	if s == "" && value[0] == '"' { // for any other JSON type, d.String has already recorded an error
		d.AddErrorf("invalid_value", p, "is empty")
	}
	return s
}

// runImmediatelyTime is a timestamp that is in the past on every node, regardless of clock skew.
const runImmediatelyTime job.Time = 1

func (h *Handler) patchJob(x *rest.Exchange, body rest.Body[api.JobPatch]) (*model.Job, error) {
	var d rest.Decoder
	change := DecodeJobPatch(&d, rest.FieldPath{}, body.RawJSON)
	if err := d.Err(); err != nil {
		return nil, err
	}

	// Validate the edit against the job's type before proposing it. A job's type never changes, so
	// the check is still valid when the command is applied.
	j, rejection := h.FindJob(x, x.ID)
	if rejection == nil {
		rejection = submission.AdmitEdit(h.Admitter.NewEditAdmitter(&change), j)
	}
	cmd := &command.EditJob{Job: x.ID, ExpectedRev: x.Precondition.ExpectedRev, Change: change}
	if err := h.Commit(x, cmd, rejection); err != nil {
		return nil, err
	}
	return h.getJob(x)
}

func checkRevision(x *rest.Exchange, j *model.Job) error {
	if x.Precondition.Holds(j.Rev) {
		return nil
	}
	return rest.PreconditionFailed(wording.Error(fact.JobModified.Reject(j.ID, j.Rev)), j.Rev)
}

// checkSagaSettled rejects a deletion that would discard compensations. The Delete command alone would allow that after
// a forced cancellation, because retention must be able to delete such a job.
func checkSagaSettled(j *model.Job, force bool) error {
	if force || !j.HasUnsettledSaga() {
		return nil
	}
	return wording.Error(fact.RollbackOwed.Reject(j.ID, fact.Names(j.Sagas().Owed())))
}

func (h *Handler) deleteJob(x *rest.Exchange) error {
	// Check the job's namespace here, because the Delete command ignores namespaces.
	j, rejection := h.FindJob(x, x.ID)
	cmd := &command.Delete{Jobs: []job.ID{x.ID}, Force: x.Query.Boolean("force", false)}
	if err := x.Query.Err(); err != nil {
		return err
	}
	if rejection == nil && x.Precondition.ExpectedRev != 0 {
		// The command has no revision, but skips a job that finishes again after this check.
		cmd.FinishedBy = max(j.FinishedAt, 1)
		rejection = checkRevision(x, j)
	}
	if rejection == nil {
		rejection = checkSagaSettled(j, cmd.Force)
	}
	res, err := h.ProposeChecked(x, 0, cmd, rejection)
	if err != nil {
		return err
	}
	if res.AffectedCount > 0 {
		return nil
	}

	// The command skips a job that it cannot delete, and gives no reason. Work out the reason from the job.
	j, err = h.Machine.Job(x.Context(), x.ID)
	if err != nil {
		return err
	}
	if err := cmp.Or(checkRevision(x, j), checkSagaSettled(j, cmd.Force)); err != nil {
		return err
	}
	if j.KeepsKeys() {
		return job.Errorf(job.Conflict, "job_keeps_keys",
			"cannot delete job %d because it keeps its keys until its descendant %d has finished", x.ID, j.KeepsKeysFor).
			WithHint("try again later, or free the keys with %s", job.ActionForceCancelJob.On(x.ID))
	}
	if j.State.Terminal() {
		return job.Errorf(job.Conflict, "job_has_dependents",
			"cannot delete job %d because dependent jobs are waiting for it to be retried", x.ID).
			WithHint("retry the job, or cancel its dependents; %s lists waiting jobs", job.ActionListJobs.Action().With("state", "scheduled"))
	}
	return wording.Error(fact.WrongState.Reject(x.ID, j.State, model.ActDelete)).
		WithHint("cancel the job first with %s", job.ActionCancelJob.On(x.ID))
}
