package runapi

import (
	"slices"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/auth"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves the routes that start, read and control workflow runs.
type Handler struct {
	Backend       *backend.Backend
	Machine       *fsm.Machine
	Definitions   *runs.Definitions
	SubmitHandler *submitapi.Handler
	Auth          *auth.Authenticator
	// LookupWebhookSecret returns the signing key with the given name.
	LookupWebhookSecret func(name string) ([]byte, error)
	// DiskLow reports whether disk space is low. It may be nil.
	DiskLow func() bool
}

// Resource returns the routes and documentation for workflow runs.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "runs", Doc: "Executions of workflows.",
		Routes:    slices.Concat(h.runReadRoutes(), h.runWriteRoutes(), h.runControlRoutes()),
		FieldDocs: runFieldDocs(),
	}
}

// runFieldDocs documents the fields of runs.
func runFieldDocs() rest.FieldDocs {
	return rest.FieldDocs{
		"Run": {
			"id":              "Lower than the ids of its jobs.",
			"namespace":       "Where it is, and its jobs with it; absent for the default one.",
			"workflow":        "What it does.",
			"version":         "The definition that it keeps to its end.",
			"body":            "The step whose steps the run does once, for one item of it; absent for a whole workflow.",
			"input":           "With its defaults.",
			"parent":          "The step of another run that has begun it; absent when none has.",
			"cause":           "What has begun it; absent when somebody asked for it.",
			"key":             "What it shares with the runs that it takes turns with.",
			"tags":            "Words to find it by.",
			"retention":       "How long it is kept after its end, if that is not what the cluster does with completed jobs.",
			"state":           "pending waits for runs with the same key; paused begins no steps; stopping waits for what it has begun; compensating undoes what was done.",
			"outcome":         "The state in which it will end, once that is decided.",
			"output":          "What it returned.",
			"error":           "Why it did not complete.",
			"started_at":      "When its first step could begin.",
			"ended_at":        "When it ended last.",
			"deadline":        "When it times out; absent for never.",
			"paused_at":       "Since when it has been paused.",
			"paused_by":       "The name of the token with which it was paused.",
			"reason":          "Why it is paused, or was cancelled.",
			"signals":         "Those that no step has waited for yet.",
			"steps":           "Those that have begun or were skipped, in this order. A step ~ID undoes the step ID.",
			"created_at":      "When it was asked for.",
			"created_by":      "The name of the token with which that was done.",
			"idempotency_key": "The one with which it was begun.",
		},
		"RunStep": {
			"id": "That of the definition.", "state": "waiting is for a time, a signal, an event or an approval.", "job": "The job that does it.", "run": "The run that does it.",
			"times": "How often it was begun.", "started_at": "When it began.", "ended_at": "When it ended.", "until": "When it goes on or times out.", "output": "What it hands on.",
			"error": "Why it did not complete.", "reason": "Why it was skipped, or what it waits for.", "items": "How far it is with its items.", "votes": "The answers to an approval.", "steps": "The latest durable steps of its job (about 70 at most), without results, and what the job is waiting for.",
		},
		"RunCause":     {"kind": "schedule, event, webhook or run.", "name": "The name of the schedule or trigger, or the ID of the step.", "id": "Which tick, event or delivery it was."},
		"StepRef":      {"run": "The run.", "step": "The step.", "item": "The item, from 1; absent when it has none."},
		"RunError":     {"step": "The step that failed.", "item": "Its item.", "kind": "A word for programs.", "message": "For people."},
		"LoopProgress": {"total": "How many items there are.", "running": "Being done.", "completed": "Have completed.", "failed": "Have not.", "targets": "The items, when they were looked up at the start."},
		"Vote":         {"by": "The name of the token with which it was given.", "at": "When.", "approve": "Yes or no.", "reason": "Why.", "form": "What was filled in."},
		"RunItem":      {"run": "The run.", "step": "The step.", "item": "From 1.", "state": "Where it stands.", "job": "The job that does it.", "child": "The run that does it.", "output": "What it hands on.", "error": "Why it did not complete.", "ended_at": "When it ended."},
	}
}
