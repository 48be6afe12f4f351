package typeapi

import (
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Handler serves /v1/types.
type Handler struct {
	*backend.Backend
	Admitter *admission.Admitter
}

// Resource returns the routes and documentation for job types.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "types",
		Doc: "Define a job type's payload schema, defaults, error rules and retention. Definitions are optional: you can submit jobs of any type.",
		Routes: []rest.Route{
			{
				Pattern:     "GET /v1/types",
				OperationID: "listTypes",
				Permission:  access.View,
				Summary:     "List job types",
				Params: []rest.Param{
					{Name: "prefix", Doc: "Only types whose name starts with this prefix."},
					rest.NameTextParam,
					{Name: "paused", Kind: "boolean", NoDefault: true, Doc: "If true, only paused types. If false, only types that are not paused."},
				},
				Paged:       true,
				Returns:     "A page of the types that are defined or paused, and of the agents' tasks, sorted by name. The Link header with rel=next has the URL of the next page.",
				CurlExample: `$ORRERY/v1/types`,
				Handler:     rest.Out(h.listTypes),
			},
			{
				Pattern:     "GET /v1/types/{name}",
				OperationID: "getType",
				Permission:  access.View,
				Summary:     "Get a job type",
				Description: "A type without a definition exists too, with revision 0, if its task has declared options or a connected agent.",
				Cacheable:   true,
				Returns:     "The job type. The ETag starts with its revision.",
				CurlExample: `$ORRERY/v1/types/email.send`,
				Handler:     rest.Out(h.getType),
			},
			{
				Pattern:     "PUT /v1/types/{name}",
				OperationID: "putType",
				Permission:  access.Operate,
				Summary:     "Create or replace a job type",
				Description: "Omitted fields are cleared, but a pause remains in effect. The schema and defaults apply to new jobs, " +
					"including jobs that existing schedules create from now on. The error rules and retention policy also apply to existing jobs.",
				MaxBodyBytes: 4 * job.MaxSchemaBytes,
				ValueLimit:   rest.ValueLimit{Noun: "a schema", Bytes: job.MaxSchemaBytes},
				Revision:     h.revision,
				Returns:      "The job type. The ETag starts with its revision.",
				Created:      "The job type was created.",
				CurlExample:  `-X PUT $ORRERY/v1/types/email.send --json '{"schema":{"type":"object","required":["to"]},"defaults":{"timeout":"30s"},"error_rules":[{"match":"smtp: 4*","action":"snooze","delay":"5m"}]}'`,
				Handler:      backend.Put(h.Backend, h.getType, h.putType),
			},
			{
				Pattern:     "DELETE /v1/types/{name}",
				OperationID: "deleteType",
				Permission:  access.Operate,
				Summary:     "Delete a job type",
				Description: "Deletes the definition. If there is none, deletes the options of the type's task until a connected agent declares them again. " +
					"Existing jobs are not deleted, and you can still submit jobs of this type. " +
					"The request fails while the type is paused, or its retention policy applies to a job.",
				Revision:    h.revision,
				Returns:     "The job type was deleted.",
				CurlExample: `-X DELETE $ORRERY/v1/types/email.send`,
				Handler:     rest.Do(h.deleteType),
			},
			{
				Pattern:     "POST /v1/types/{name}/pause",
				OperationID: "pauseType",
				Permission:  access.Operate,
				Summary:     "Pause a job type",
				Description: "Stops dispatching jobs of this type until you resume it or the pause expires. Running jobs continue. " +
					"You can pause a type that has no jobs yet. " + backend.RepeatedPauseDoc,
				Revision:     h.revision,
				BodyOptional: true,
				Returns:      "The updated job type.",
				CurlExample:  `$ORRERY/v1/types/email.send/pause --json '{"reason":"wrong template","for":"2h"}'`,
				Handler:      backend.Pause(h.Backend, h.setTypePaused),
			},
			{
				Pattern:     "POST /v1/types/{name}/resume",
				OperationID: "resumeType",
				Permission:  access.Operate,
				Summary:     "Resume a job type",
				Revision:    h.revision,
				Returns:     "The updated job type.",
				CurlExample: `-X POST $ORRERY/v1/types/email.send/resume`,
				Handler:     backend.Resume(h.setTypePaused),
			},
		},
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.PayloadSchema](): reflect.TypeFor[payloadSchemaOpenAPIType](),
		},
	}
}

// typeView returns the API form of a job type, including the number of online agents that handle
// it.
func (h *Handler) typeView(row *model.Type) *api.JobType {
	t := &api.JobType{Type: *row.Public()}
	for _, a := range h.Machine.Agents() {
		if a.Namespace == row.Namespace && !a.Status.Offline() && a.Handles(row.Name) {
			t.Agents++
		}
	}
	return t
}

func (h *Handler) listTypes(x *rest.Exchange) (*api.JobTypeList, error) {
	matches := x.Query.NameMatcher()
	filtersByPause := x.Query.Values.Has("paused")
	paused := x.Query.Boolean("paused", false)

	types, next := rest.List(x, "types", h.knownTypes(x.Namespace, matches), func(row *model.Type) (string, bool) {
		return row.Name, !filtersByPause || row.Paused == paused
	}, h.typeView)
	return &api.JobTypeList{Types: types, NextCursor: next}, nil
}

func (h *Handler) getType(x *rest.Exchange) (*api.JobType, error) {
	row := h.Machine.Type(x.Key())
	if row == nil {
		tasks := h.knownTypes(x.Namespace, func(name string) bool { return name == x.Name })
		if len(tasks) == 0 {
			return nil, fsm.ErrNoType(x.Name)
		}
		row = tasks[0]
	}

	h.ReportAppliedIndex(x)
	x.SetETagRevision(row.Rev)
	view := h.typeView(row)
	view.EffectiveOptions = effectiveOptions(row, h.declarationsOf(x.Namespace, x.Name))
	return view, nil
}

func (h *Handler) putType(x *rest.Exchange, body rest.Body[api.JobTypeDefinition]) (*api.JobType, error) {
	spec, err := decodeTypeSpec(body.RawJSON)
	if err != nil {
		return nil, err
	}
	if errs := h.Admitter.CheckDefaults(spec.Defaults); len(errs) > 0 {
		return nil, rest.InvalidFields("invalid_value", rest.PrefixFieldErrorPointers(rest.FieldAt("", "defaults"), errs))
	}
	if stored := h.Machine.TypeDefaults(x.Namespace, x.Name); spec.Defaults != nil && (stored == nil || stored.Requires != spec.Defaults.Requires) {
		if err := submission.CheckNewSelector(rest.FieldAt("", "defaults"), spec.Defaults.Requires); err != nil {
			return nil, err
		}
	}

	return backend.Change(h.Backend, x, &command.SetJobType{
		Name:         x.Name,
		Precondition: x.Precondition,
		Spec:         *spec,
	}, h.getType)
}

func (h *Handler) deleteType(x *rest.Exchange) error {
	if err := h.CatchUpOnce(x); err != nil {
		return err
	}

	rejection := h.checkLeavesJobsAlone(x)
	if h.isTaskWithoutOptions(x) {
		rejection = job.Errorf(job.NotFound, job.ErrTypeNotFound.Code, "job type %q has no definition or declared options to delete", x.Name).
			WithHint("it is listed while a connected agent has its task; remove the task from the agent, or stop the agent")
	}
	return h.Commit(x, &command.DeleteJobType{Name: x.Name, Precondition: x.Precondition}, rejection)
}

// checkLeavesJobsAlone rejects the deletion of a type that is paused, or whose retention policy applies to stored jobs.
func (h *Handler) checkLeavesJobsAlone(x *rest.Exchange) error {
	row := h.Machine.Type(x.Key())
	if row == nil || !x.Precondition.Holds(row.Rev) { // the command reports both
		return nil
	}
	if row.Paused {
		return job.Errorf(job.Conflict, "type_keeps_jobs", "type %s is paused, and deleting it would start its jobs", x.Name).
			WithHint("resume the type first")
	}

	for _, c := range h.Machine.JobCountsByQueueAndType(x.Namespace) {
		for state, count := range c.CountsByState {
			if c.Type == x.Name && count > 0 && row.Retention.ForState(job.State(state)) != 0 {
				return job.Errorf(job.Conflict, "type_keeps_jobs", "deleting type %s would change the retention of its %s jobs", x.Name, job.State(state)).
					WithHint(`wait until they have been deleted, or first apply the type with "retention: null"`)
			}
		}
	}
	return nil
}

func (h *Handler) setTypePaused(x *rest.Exchange, p backend.PauseRequest) (*api.JobType, error) {
	c := &command.PauseJobType{
		Name:         x.Name,
		Precondition: x.Precondition,
		Paused:       p.Paused,
		Reason:       p.Reason,
		Until:        p.Until,
	}
	return backend.Change(h.Backend, x, c, h.getType)
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row := h.Machine.Type(x.Key()); row != nil {
		return row.Rev
	}
	return 0
}
