package scheduleapi

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves /v1/schedules.
type Handler struct {
	Backend       *backend.Backend
	Machine       *fsm.Machine
	Admitter      *admission.Admitter
	Definitions   *runs.DefinitionCache
	SubmitHandler *submitapi.Handler
	RunHandler    *runapi.Handler
}

// Resource returns the routes and documentation for schedules.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "schedules", Doc: "Create jobs and runs by cron expression, at an interval or at a fixed time.",
		Routes: h.scheduleRoutes(),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.Expressions](): reflect.TypeFor[expressionsSchema](),
		},
		FieldDocs: rest.FieldDocs{
			"Schedule": {
				"id":          "The schedule's ID. IDs increase in creation order.",
				"namespace":   "The namespace of the schedule and its jobs. Omitted for the default namespace.",
				"name":        "The schedule's name.",
				"description": "A human-readable description.",
				"expressions": "The expressions that define when the schedule fires. A time that matches several expressions fires only once.",
				"timezone":    "The IANA time zone in which the expressions are evaluated.",
				"start":       "The schedule has no ticks before this time.",
				"end":         "The schedule has no ticks at or after this time.",
				"exclude":     "Dates and weekly time windows in which the schedule does not fire.",
				"jitter":      "Delays each tick by a pseudorandom amount less than this duration. The delay is deterministic for a given tick.",
				"catch_up":    "The policy for ticks that could not fire on time.",
				"overlap":     "The policy for a tick that is due while earlier jobs of the schedule are unfinished.",
				"template":    "The job that each tick creates.",
				"workflow":    "The workflow that each tick starts, instead of creating a job.",
				"input":       "The input for each run of the workflow.",
				"agent": "The ID of the agent that runs the schedule. Setting this field makes the schedule a local schedule. The agent stores the schedule on its disk, " +
					"runs the ticks even while offline, and reports them afterward. This field cannot be changed.",
				"run_as":         "The identity that is responsible for the schedule's jobs and runs. If omitted, the identity in updated_by is responsible.",
				"updated_by":     "The identity that last changed the definition.",
				"agent_revision": "The latest revision that the agent is known to have. Omitted until the agent has received the schedule.",
				"revision":       "Changes when the schedule is edited, paused or resumed, but not when it fires. The ETag starts with this value.",
				"created_at":     "The time at which the schedule was created.",
				"updated_at":     "The time at which the definition was last changed.",
				"anchor":         "The time from which intervals are measured.",
				"paused":         "Whether the schedule is paused.",
				"pause_reason":   "The reason that the schedule was paused.",
				"paused_at":      "The time at which the schedule was paused.",
				"paused_by":      "The identity that paused the schedule. Omitted if no token was used.",
				"paused_until":   "The time at which the schedule resumes automatically. Omitted if the pause is indefinite.",
				"next_at":        "The planned time of the next tick. Omitted if there are no more ticks or the schedule is paused indefinitely.",
				"queued":         "The planned time of the tick that is waiting for earlier jobs or runs to finish.",
				"open":           "The number of the schedule's jobs or runs that have not finished.",
				"open_jobs":      "The IDs of the 100 most recent unfinished jobs or runs, oldest first.",
				"ticks":          "The number of ticks by outcome.",
				"last_tick":      "The planned time of the most recent tick that created a job or run.",
				"outcomes":       "How the schedule's jobs or runs have ended. Omitted until the first tick or manual run.",
				"last_job":       "The ID of the most recent job or run that the schedule created.",
			},
			"CatchUp": {
				"policy": "Which overdue ticks to fire: `last` fires only the most recent tick, `all` fires every tick in order, " +
					"and `none` fires a tick only if it is at most one minute late.",
				"window": "The maximum delay after which a tick can still fire.",
				"max":    "The maximum number of overdue ticks to fire when the policy is `all`. The most recent ticks are chosen.",
			},
			"Template": submission.FieldDocs(true, nil),
			"TickCounts": {
				"fired":   "Ticks that created a job, either on time or by catching up.",
				"missed":  "Ticks that were too late to fire under the catch-up policy.",
				"skipped": "Ticks that were skipped because of unfinished jobs or a newer tick.",
				"paused":  "Ticks that were due while the schedule was paused.",
				"unknown": "Ticks of a local schedule that the agent may or may not have run.",
			},
			"Tick": {
				"seq":                  "The entry's sequence number within the schedule.",
				"planned_at":           "The planned time of the tick, or of the first tick if the entry covers several.",
				"through":              "The planned time of the last tick, if the entry covers several consecutive ticks.",
				"count":                "The number of ticks that the entry covers.",
				"count_is_lower_bound": "True if counting stopped early, so the entry may cover more ticks than the count field reports.",
				"at":                   "The time at which the entry was recorded.",
				"action": "The outcome: fired (on time), caught_up (fired late), missed (too late for the catch-up policy), " +
					"skipped or queued (by the overlap policy), paused, changed (the schedule's times were edited before the due tick fired), " +
					"manual or backfilled. A queued tick gets a second entry when it fires.",
				"reason": "A human-readable explanation of the outcome.",
				"job":    "The ID of the job that was created. For a backfill, this is the first job.",
				"run":    "The ID of the run that was started, if the schedule starts a workflow.",
			},
		},
	}
}

func (h *Handler) scheduleRoutes() []rest.Route {
	return slices.Concat(h.scheduleReadRoutes(), h.scheduleWriteRoutes(), h.scheduleActionRoutes())
}

// scheduleIfMatchParam documents the If-Match header, which makes a change conditional on the
// schedule's revision.
func scheduleIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the change only if the schedule has this revision, taken from the ETag of an earlier response. " +
		"Use * to match any revision. A mismatch returns 412 with the current revision in the ETag header.", Example: `"1234"`}
}

func scheduleResponseSpecs(doc string) []rest.ResponseSpec {
	return []rest.ResponseSpec{{Status: http.StatusOK, Doc: doc, JSONBodyType: reflect.TypeFor[api.Schedule]()}}
}

// expressionsSchema describes the expressions field in the OpenAPI document. The field accepts a
// single expression or a list of expressions.
type expressionsSchema struct{}

// Schema implements huma.SchemaProvider.
func (expressionsSchema) Schema(huma.Registry) *huma.Schema {
	one := &huma.Schema{Type: huma.TypeString, MaxLength: new(job.MaxExpressionBytes), Examples: []any{"0 3 * * *"}}
	return &huma.Schema{OneOf: []*huma.Schema{one, {Type: huma.TypeArray, Items: one, MinItems: new(1), MaxItems: new(job.MaxExpressions)}}}
}

func pathScheduleName(r *http.Request) (string, error) {
	return rest.ParsePathName(r, "name", "a schedule")
}
