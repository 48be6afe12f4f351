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
	Definitions   *runs.Definitions
	SubmitHandler *submitapi.Handler
	RunHandler    *runapi.Handler
}

// Resource returns the routes and documentation for schedules.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "schedules", Doc: "Jobs that make themselves: by cron, by interval, at one time.",
		Routes: h.scheduleRoutes(),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.Expressions](): reflect.TypeFor[expressionsSchema](),
		},
		FieldDocs: rest.FieldDocs{
			"Schedule": {
				"id":             "Grows in the order in which schedules were made.",
				"namespace":      "Where it is, and its jobs with it; absent for the default one.",
				"name":           "What it is called.",
				"description":    "For people.",
				"expressions":    "When it fires. A moment that several name counts once.",
				"timezone":       "The IANA name of the zone in which they are read.",
				"start":          "Nothing is planned before.",
				"end":            "Nothing is planned at this time or later.",
				"exclude":        "Dates and weekly windows that are left out.",
				"jitter":         "Each tick fires later by something below this that is always the same for the same tick.",
				"catch_up":       "What becomes of ticks that could not fire in their time.",
				"overlap":        "What a tick does while jobs of the schedule have not ended.",
				"template":       "The job that each tick makes.",
				"workflow":       "The workflow of which each tick begins a run, instead of making a job.",
				"input":          "The input of these runs.",
				"agent":          "Makes the schedule local: this agent keeps it on its disk, executes the ticks with or without a connection, and reports them afterwards. It can't be changed.",
				"agent_revision": "The newest revision that this agent is known to have; absent before it has any.",
				"revision":       "Changes with the definition, pausing and resuming included; ticks leave it alone. The ETag begins with it.",
				"created_at":     "When it was made.",
				"updated_at":     "When its definition was changed last.",
				"anchor":         "Where intervals count from.",
				"paused":         "Whether it fires nothing for now.",
				"pause_reason":   "Why it was paused.",
				"paused_at":      "Since when it has been paused.",
				"paused_by":      "The name of the token with which it was paused; absent when there was none.",
				"paused_until":   "When it goes on by itself; absent when it doesn't.",
				"next_at":        "The planned time of the next tick; absent when there is none, and while it is paused without an end.",
				"queued":         "The planned time of the tick that waits for open jobs to end.",
				"open":           "How many of its jobs have not ended.",
				"open_jobs":      "The newest hundred of them, oldest first.",
				"ticks":          "How many planned times came to what.",
				"last_tick":      "The planned time of the newest tick that made a job.",
				"last_job":       "The newest job that it made.",
			},
			"CatchUp": {
				"policy": "last fires the newest one of them, none only one that is at most a minute late, all each of them in order.",
				"window": "How late a tick may be and still fire.",
				"max":    "How many fire at once with all: the newest.",
			},
			"Template": submission.FieldDocs(true, nil),
			"TickCounts": {
				"fired":   "Made a job, in time or caught up.",
				"missed":  "Were too late for the catch-up policy.",
				"skipped": "Gave way to open jobs, or to a newer tick.",
				"paused":  "Fell into a pause.",
				"unknown": "May have been executed by the agent of a local schedule, or not.",
			},
			"Tick": {
				"seq":        "Numbers the entries of one schedule.",
				"planned_at": "The planned time, the first one of several.",
				"through":    "The last one of several in a row.",
				"count":      "How many planned times the entry is about.",
				"at_least":   "Nobody counted further.",
				"at":         "When it was recorded.",
				"action":     "What became of them: fired in time; caught_up, which is fired late; missed, too late for the catch-up policy; skipped or queued by the overlap policy (when a queued one fires, a second entry says so); paused; changed, due when the schedule got other times; manual and backfilled, made by hand.",
				"reason":     "Why, in a sentence.",
				"job":        "The job that was made; of several that were backfilled, the first one.",
				"run":        "The run that was begun, of a schedule that names a workflow.",
			},
		},
	}
}

func (h *Handler) scheduleRoutes() []rest.Route {
	return slices.Concat(h.scheduleReadRoutes(), h.scheduleWriteRoutes(), h.scheduleActionRoutes())
}

// scheduleIfMatchParam is the header by which only a certain revision is changed.
func scheduleIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Only when the schedule has this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that it has.", Example: `"1234"`}
}

func scheduleResponses(doc string) []rest.ResponseSpec {
	return []rest.ResponseSpec{{Status: http.StatusOK, Doc: doc, JSONBodyType: reflect.TypeFor[api.Schedule]()}}
}

// expressionsSchema is one expression or several.
type expressionsSchema struct{}

// Schema implements huma.SchemaProvider.
func (expressionsSchema) Schema(huma.Registry) *huma.Schema {
	one := &huma.Schema{Type: huma.TypeString, MaxLength: new(job.MaxExpressionBytes), Examples: []any{"0 3 * * *"}}
	return &huma.Schema{OneOf: []*huma.Schema{one, {Type: huma.TypeArray, Items: one, MinItems: new(1), MaxItems: new(job.MaxExpressions)}}}
}
