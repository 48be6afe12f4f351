package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/due"
)

// scheduleResource is all of the API that is about schedules.
func (a *API) scheduleResource() resource {
	return resource{
		tag: "schedules", doc: "Jobs that make themselves: by cron, by interval, at one time.",
		routes: a.scheduleRoutes(),
		schemaAliases: map[reflect.Type]reflect.Type{
			typeOf[job.CatchUpPolicy](): typeOf[catchUpSchema](),
			typeOf[job.OverlapPolicy](): typeOf[overlapSchema](),
			typeOf[job.TickAction]():    typeOf[tickActionSchema](),
		},
		fieldDocs: fieldDocs{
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
			"Template": submissionDocs(true, nil),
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

func (a *API) scheduleRoutes() []route {
	return slices.Concat(a.scheduleReadRoutes(), a.scheduleWriteRoutes(), a.scheduleActionRoutes())
}

// scheduleIfMatchParam is the header by which only a certain revision is changed.
func scheduleIfMatchParam() param {
	return param{name: "If-Match", in: "header", kind: "string", doc: "Only when the schedule has this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that it has.", example: `"1234"`}
}

// requestIDParam is the header that makes a repeated request happen once.
func scheduleResponses(doc string) []responseSpec {
	return []responseSpec{{status: http.StatusOK, doc: doc, body: typeOf[api.Schedule]()}}
}

func (a *API) scheduleWriteRoutes() []route {
	put := []responseSpec{
		{status: http.StatusOK, doc: "It was there and is now as the body says. ETag begins with its revision.", body: typeOf[api.Schedule]()},
		{status: http.StatusCreated, doc: "It was made.", body: typeOf[api.Schedule]()},
	}
	refusals := []int{http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType}
	return []route{
		{
			method: http.MethodPut, path: "/v1/schedules/{name}", operationID: "putSchedule", tag: "schedules", permission: access.Operate,
			summary: "Create or replace a schedule",
			doc:     "What the body leaves out gets its default. A pause and the history stay. When the times change, it starts counting from now on; a body that is what is there already changes nothing.",
			params: []param{
				scheduleIfMatchParam(),
				{name: "If-None-Match", in: "header", kind: "string", doc: "* creates only: a schedule that is there already is left as it is.", enum: []string{"*"}},
				requestIDParam(),
			},
			body: typeOf[api.ScheduleDefinition](), responses: put, errorStatuses: refusals,
			curl:   `-X PUT $ORRERY/v1/schedules/nightly --json '{"expressions":"0 3 * * *","timezone":"Europe/Berlin","template":{"type":"report"}}'`,
			handle: a.putSchedule,
		},
		{
			method: http.MethodPatch, path: "/v1/schedules/{name}", operationID: "patchSchedule", tag: "schedules", permission: access.Operate,
			summary: "Change some fields of a schedule",
			doc:     "A JSON merge patch (RFC 7396) on the body of PUT: what is named changes, null takes it away.",
			params:  []param{scheduleIfMatchParam(), requestIDParam()},
			body:    typeOf[schedulePatchSchema](), bodyTypes: []string{mediaMergePatch, mediaJSON},
			responses: scheduleResponses("The schedule as it is now."), errorStatuses: append([]int{http.StatusNotFound}, refusals...),
			curl:   `-X PATCH $ORRERY/v1/schedules/nightly --json '{"overlap":"skip"}'`,
			handle: a.patchSchedule,
		},
		{
			method: http.MethodDelete, path: "/v1/schedules/{name}", operationID: "deleteSchedule", tag: "schedules", permission: access.Operate,
			summary:   "Delete a schedule with its history",
			doc:       "Jobs that it made stay and go on.",
			params:    []param{scheduleIfMatchParam(), requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}}, errorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			curl:   `-X DELETE $ORRERY/v1/schedules/nightly`,
			handle: a.deleteSchedule,
		},
	}
}

// scheduleStates are the words for where a schedule stands.
func scheduleStates() []string { return []string{"active", "paused", "ended"} }

func scheduleState(row *job.Schedule) string {
	switch {
	case row.Paused:
		return "paused"
	case row.Next == 0 && row.Queued == 0:
		return "ended"
	}
	return "active"
}

// scheduleView makes the public form of a row. With warn it says what to look out for.
func (a *API) scheduleView(row *job.Schedule, now job.Time, warn bool) *api.Schedule {
	s := &api.Schedule{Schedule: *row, State: scheduleState(row), NextAt: row.Next}
	// As its next job has them.
	defaults := a.typeDefaults(row.Namespace, row.Template.Type)
	s.Template.Spec = row.Template.WithDefaults(defaults)
	if row.Template.Omitted&job.FieldFairness != 0 {
		s.Template.FairnessKeyFrom = ""
		if defaults != nil {
			s.Template.FairnessKeyFrom = defaults.FairnessKeyFrom
		}
	}
	rule, err := cronRule(row)
	if err != nil {
		// It was recorded by a version that could read it.
		s.Warnings = []string{"this version of Orrery cannot read when it fires: " + err.Error()}
		return s
	}
	s.Summary = rule.Describe()
	switch {
	case !row.Paused:
	case row.PausedUntil == 0:
		s.NextAt = 0
	default:
		s.NextAt = due.Next(rule, max(row.PausedUntil, row.Cursor))
	}
	if warn {
		s.Warnings = a.scheduleWarnings(rule, &s.Schedule, now)
	}
	return s
}

// writeSchedule answers with a schedule as it is now.
func (a *API) writeSchedule(w *response, r *http.Request, status int, name string) error {
	row, err := a.machine.Schedule(w.namespacedKey(name))
	if err != nil {
		return wrapScheduleNotFound(name, err)
	}
	// The row is not newer than what is applied now.
	applied, _ := a.machine.Applied()
	w.raiseIndex(applied)
	if err := w.reserveResponse(r, row.Msgsize()); err != nil {
		return err
	}
	w.setRevision(row.Rev)
	return a.writeJSON(w, status, a.scheduleView(row, job.TimeOf(time.Now()), true))
}

// findSchedule returns a schedule as this node knows it. That there is none is said
// only after the leader was asked how far the log has come.
func (a *API) findSchedule(ctx context.Context, w *response, name string) (*job.Schedule, error) {
	row, err := a.machine.Schedule(w.namespacedKey(name))
	if !errors.Is(err, job.ErrScheduleNotFound) {
		return row, err
	}
	if err := a.catchUp(ctx); err != nil {
		return nil, err
	}
	row, err = a.machine.Schedule(w.namespacedKey(name))
	return row, wrapScheduleNotFound(name, err)
}

// catchUp makes sure that this node knows everything that was acknowledged anywhere.
func (a *API) catchUp(ctx context.Context) error {
	limit, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := a.node.ReadIndex(limit)
	return err
}

// wrapScheduleNotFound says which schedule it is that does not exist.
func wrapScheduleNotFound(name string, err error) error {
	if errors.Is(err, job.ErrScheduleNotFound) {
		e := *job.ErrScheduleNotFound
		e.Message = fmt.Sprintf("there is no schedule %q", name)
		return &e
	}
	return err
}

// scheduleSpecFunc makes the definition of a schedule from what it is, nil when there is
// none.
type scheduleSpecFunc func(old *job.Schedule) (*job.ScheduleSpec, error)

func (a *API) putSchedule(w *response, r *http.Request, _ *query) error {
	spec, err := a.readSchedule(w, r)
	if err != nil {
		return err
	}
	return a.setSchedule(w, r, func(*job.Schedule) (*job.ScheduleSpec, error) { return spec, nil })
}

// maxSetAttempts is how often a change is made anew because somebody else was faster.
const maxSetAttempts = 10

// setSchedule records a definition and answers with it.
func (a *API) setSchedule(w *response, r *http.Request, make scheduleSpecFunc) error {
	name, err := pathName(r, "name", "a schedule")
	if err != nil {
		return err
	}
	request, err := w.dedupRequest(r)
	if err != nil {
		return err
	}
	when, err := readPrecondition(r)
	if err != nil {
		return err
	}
	for try := range uint32(maxSetAttempts) {
		part := command.Item{Request: request, Part: try}
		if known, done, err := a.replaySetSchedule(w, r, name, &part); done || err != nil {
			return err
		} else if known {
			continue
		}
		old, err := a.findScheduleMatching(r.Context(), w, name, when)
		var spec *job.ScheduleSpec
		var run *job.RunSpec
		if err == nil {
			spec, err = make(old)
		}
		if err == nil {
			run, err = a.admitSchedule(r.Context(), w, spec)
		}
		if err != nil {
			// The leader was asked: this node may know by now that it is a repetition.
			if _, done, e := a.replaySetSchedule(w, r, name, &part); done {
				return e
			}
			return err
		}
		if old != nil && request == nil && old.ScheduleSpec.Equal(spec) {
			// What is there is asked of the leader: this node may be behind.
			if err := a.catchUp(r.Context()); err != nil {
				return err
			}
			if row, err := a.machine.Schedule(w.namespacedKey(name)); err == nil && row.Rev == old.Rev {
				return a.writeSchedule(w, r, http.StatusOK, name)
			}
			continue
		}
		c, err := newSetScheduleCommand(name, old, spec, job.TimeOf(time.Now()))
		if err != nil {
			return err
		}
		c.Run, part.Command = run, c
		done, err := a.trySetSchedule(w, r, name, part)
		if done || err != nil {
			return err
		}
	}
	return job.Errorf(job.Conflict, "revision_conflict", "schedule %s is being changed by others all the time", name).WithHint("try again")
}

// trySetSchedule proposes a definition, and answers. It returns false when
// the schedule was changed meanwhile.
func (a *API) trySetSchedule(w *response, r *http.Request, name string, item command.Item) (bool, error) {
	res, err := a.proposeOne(r.Context(), w, item)
	switch {
	case isRevisionConflict(err), errors.Is(err, job.ErrScheduleNotFound):
		return false, a.machine.WaitApplied(r.Context(), res.Index)
	case err != nil:
		return true, err
	}
	return true, a.writeSetResult(w, r, name, &res)
}

func (a *API) writeSetResult(w *response, r *http.Request, name string, res *command.Result) error {
	status := http.StatusOK
	if !res.Existing {
		status = http.StatusCreated
		w.Header().Set("Location", w.namespacedURL(schedulePath(name)))
	}
	return a.writeSchedule(w, r, status, name)
}

// replaySetSchedule looks for the answer to a try of the same request, before anything is
// compared with what the schedule is now. It is known; and unless somebody else was
// faster then, the request is answered.
func (a *API) replaySetSchedule(w *response, r *http.Request, name string, part *command.Item) (known, done bool, _ error) {
	if part.Request == nil {
		return false, false, nil
	}
	res, known, err := a.machine.RecordedResult(part.Request, part.Part)
	if err != nil || !known {
		return false, err != nil, err
	}
	err = res.Error()
	if isRevisionConflict(err) || errors.Is(err, job.ErrScheduleNotFound) {
		return true, false, nil
	}
	w.markRepeated()
	if err == nil {
		if err = a.machine.WaitApplied(r.Context(), res.Index); err == nil {
			w.setIndex(res.Index)
			err = a.writeSetResult(w, r, name, &res)
		}
	}
	return true, true, err
}

// expressionsSchema is one expression or several.
type expressionsSchema struct{}

// Schema implements huma.SchemaProvider.
func (expressionsSchema) Schema(huma.Registry) *huma.Schema {
	one := &huma.Schema{Type: huma.TypeString, MaxLength: new(job.MaxExpression), Examples: []any{"0 3 * * *"}}
	return &huma.Schema{OneOf: []*huma.Schema{one, {Type: huma.TypeArray, Items: one, MinItems: new(1), MaxItems: new(job.MaxExpressions)}}}
}

// catchUpSchema is what becomes of ticks that could not fire in their time.
type catchUpSchema struct{}

// Schema implements huma.SchemaProvider.
func (catchUpSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.CatchUpLast, job.CatchUpAll))
}

// overlapSchema is what a tick does while jobs of its schedule are open.
type overlapSchema struct{}

// Schema implements huma.SchemaProvider.
func (overlapSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.OverlapAllow, job.OverlapCancelRunning))
}

// tickActionSchema is what a tick did.
type tickActionSchema struct{}

// Schema implements huma.SchemaProvider.
func (tickActionSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.TickFired, job.TickUnknown))
}
