package runapi

import (
	"slices"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves the routes that start, read and control workflow runs.
type Handler struct {
	Backend       *backend.Backend
	Machine       *fsm.Machine
	Definitions   *runs.DefinitionCache
	SubmitHandler *submitapi.Handler
	// SecretKeys decrypts the secrets of webhooks. It may be nil.
	SecretKeys *secret.Keyring
	// DiskLow reports whether disk space is low. It may be nil.
	DiskLow func() bool
}

// Resource returns the routes and documentation for workflow runs.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "runs", Doc: "Start, inspect and control runs. A run is one execution of a workflow.",
		Routes:    slices.Concat(h.runReadRoutes(), h.timelineRoutes(), h.runWriteRoutes(), h.runControlRoutes()),
		FieldDocs: runFieldDocs(),
	}
}

func runFieldDocs() rest.FieldDocs {
	return rest.FieldDocs{
		"Run": {
			"id":              "The run's ID, which is lower than the IDs of its jobs.",
			"namespace":       "The namespace of the run and its jobs. Omitted for the default namespace.",
			"workflow":        "The name of the workflow.",
			"version":         "The workflow version, which stays the same for the life of the run.",
			"loop_step":       "If this run is one iteration of a loop, the ID of the loop step. Omitted if the run executes a whole workflow.",
			"input":           "The run's input, with defaults applied.",
			"initiators":      "The identities other than created_by that caused the run or chose its input. They cannot approve a step unless it has allow_self.",
			"parent":          "The step of the parent run that started this run. Omitted if the run has no parent.",
			"cause":           "The trigger that started the run. Omitted if a client started it directly.",
			"schedule":        "The schedule that started the run. The run's child runs and jobs inherit the `schedule` and `tick` fields.",
			"tick":            "The planned time of the schedule's tick. Omitted if the schedule was run manually.",
			"concurrency_key": "Runs with the same key share the workflow's concurrency limit.",
			"tags":            "Tags by which you can filter runs.",
			"traceparent":     "The W3C trace context in which the run was started.",
			"retention":       "How long the run is retained after it finishes. Defaults to the cluster's retention for completed jobs.",
			"state": "The run's state. A pending run is waiting for other runs with the same concurrency key. A paused run starts no new steps. " +
				"A stopping run is waiting for its active steps to finish. A compensating run is rolling back its completed steps.",
			"outcome":         "The terminal state that the run will reach. Omitted until the outcome is decided.",
			"output":          "The run's output.",
			"error":           "The error that prevented the run from completing.",
			"started_at":      "The time at which the run started. Omitted while it is pending.",
			"finished_at":     "The time at which the run most recently finished.",
			"deadline":        "The time at which the run times out. Omitted if it has no timeout.",
			"paused_at":       "The time at which the run was paused. Omitted unless it is paused. A pending run that is paused keeps the state pending until it gets its concurrency slot.",
			"paused_by":       "The identity that paused the run.",
			"reason":          "The reason that the run was paused or cancelled.",
			"signals":         "Signals that the run has received but no step has consumed yet.",
			"steps":           "The steps that have started or were skipped, in chronological order. A compensation has the ID of the step that it rolls back, prefixed with ~.",
			"created_at":      "The time at which the run was created.",
			"created_by":      "The identity that started the run. A run that a step starts inherits it. For an event trigger or a signed webhook, it is the workflow's identity.",
			"run_as":          "The identity whose permissions the run's steps use. Omitted if the workflow was saved without a token.",
			"idempotency_key": "The idempotency key with which the run was created.",
			"output_omitted":  "True if the output was discarded because it is too large.",
		},
		"RunStep": {
			"id":             "The step's ID in the workflow definition.",
			"state":          "The step's state. A waiting step is waiting for a timer, a signal, an event or an approval.",
			"job":            "The ID of the job that executes the step.",
			"run":            "The ID of the child run that executes the step.",
			"start_count":    "The number of times that the step has been started.",
			"started_at":     "The time at which the step started.",
			"finished_at":    "The time at which the step finished.",
			"until":          "The time at which the step stops waiting or times out.",
			"output":         "The step's output.",
			"error":          "The error that prevented the step from completing.",
			"reason":         "The reason that the step was skipped or is waiting.",
			"items":          "The progress of a loop step.",
			"votes":          "The votes cast on an approval step.",
			"steps":          "The durable steps that the job's handler recorded while executing this workflow step. Lists up to about 70 of the most recent steps, without their results. Includes any wait in progress.",
			"repetitions":    "The number of completed repetitions of a step with a repeat field.",
			"branch":         "The number of the selected branch, starting at 1. In a race, this is the winning branch.",
			"catch":          "The number of the catch handler that was selected for the step's failure, starting at 1.",
			"caught_error":   "The error that the catch handler handles.",
			"outcome":        "The step's result before its `finally` steps ran. The step stays in the running state until its `finally` steps have finished.",
			"output_omitted": "True if the output is too large to include in the run. The step's job or child run has the full value.",
			"signal":         "The name of the signal that a wait step waits for.",
		},
		"RunCause": {
			"kind": "The kind of trigger: schedule, event, webhook or run.",
			"name": "The name of the schedule or trigger, or the ID of the step.",
			"id":   "Identifies the tick, event or webhook delivery.",
		},
		"StepRef": {
			"run":  "The run's ID.",
			"step": "The step's ID.",
			"item": "The loop item's number, starting at 1. Omitted if the step is not a loop.",
		},
		"RunError": {
			"step":        "The ID of the step that failed.",
			"item":        "The number of the item that failed in the innermost loop, starting at 1.",
			"kind":        "A machine-readable error kind.",
			"message":     "A human-readable error message.",
			"exit_code":   "The exit code of the process that failed, if any.",
			"http_status": "The status code of the HTTP response that caused the error, if any.",
		},
		"LoopProgress": {
			"total":     "The total number of items.",
			"running":   "The number of items in progress.",
			"completed": "The number of completed items.",
			"failed":    "The number of items that failed or timed out.",
			"targets":   "The agents that the step's selector chose when the step started. Present only for a step that has an agents field.",
			"cancelled": "The number of items that were stopped because the step or the run stopped.",
		},
		"Vote": {
			"by":      "The identity that cast the vote.",
			"at":      "The time of the vote.",
			"approve": "True for an approval and false for a rejection.",
			"reason":  "The reason given for the vote.",
			"form":    "The form values submitted with the vote.",
		},
		"RunItem": {
			"run":            "The run's ID.",
			"step":           "The loop step's ID.",
			"item":           "The item's number, starting at 1.",
			"state":          "The item's state.",
			"job":            "The ID of the job that processes the item.",
			"child":          "The ID of the child run that processes the item.",
			"output":         "The item's output.",
			"error":          "The error that prevented the item from completing.",
			"finished_at":    "The time at which the item finished.",
			"output_omitted": "True if the output was discarded because it is too large.",
		},
	}
}
