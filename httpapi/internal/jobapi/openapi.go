package jobapi

import (
	"maps"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
)

const createdByDoc = "The identity that is responsible for the job: its submitter, or the identity that its schedule or workflow runs as. Omitted on a node without tokens."

// jobFieldDocs documents the fields of a job.
func jobFieldDocs() rest.FieldDocs {
	docs := rest.FieldDocs{
		"Job": submission.FieldDocs(false, map[string]string{
			"id":               "The job's ID. IDs increase in the order in which jobs are created.",
			"namespace":        "The namespace of the job and of its queue, agent and schedule. Omitted for the default namespace.",
			"payload":          "The handler's input, exactly as submitted.",
			"payload_bytes":    "The handler's binary input, base64-encoded.",
			"expires_at":       "The job expires if it has not started by this time.",
			"state":            "The job's current state.",
			"revision":         "A number that increases with every stored change. It is the first part of the ETag.",
			"created_at":       "When the job was created.",
			"ready_at":         "The earliest time at which a waiting job can run. Omitted while the job waits for dependencies.",
			"started_at":       "When the latest attempt's handler started. Omitted until its agent reports that.",
			"finished_at":      "When the job reached a terminal state.",
			"fence":            "The fencing token of the latest attempt. The token never decreases, and requests with an older token are rejected.",
			"agent":            "The ID of the agent that received the current or last attempt.",
			"failures":         "The number of attempts that failed or timed out. max_attempts limits this number.",
			"lost":             "The number of attempts whose agent was lost.",
			"snoozed":          "The number of attempts that were snoozed by the handler or by an error rule of the job type.",
			"paused":           "Details of the pause. Omitted if the job is not paused.",
			"attempts":         "The most recent attempts, oldest first. The last attempt is unfinished while the job is dispatched or running.",
			"attempts_dropped": "The number of older attempts that are no longer stored.",
			"result":           "The value that the handler returned.",
			"result_bytes":     "The binary data that the handler returned, base64-encoded.",
			"error":            "Why the job or its last attempt did not succeed.",
			"error_group":      "An identifier shared by jobs in the dead-letter queue that failed in the same way. Omitted for other jobs.",
			"checkpoint":       "The checkpoint that an attempt saved for the next attempt. GET /v1/jobs/{id}/checkpoint returns its data.",
			"progress":         "The latest progress that the handler reported.",
			"trimmed":          "Whether the payload, result and logs of this completed job were removed to keep the database within the retention_size setting.",
			"cancel_requested": "Whether cancellation was requested and the job has not stopped yet.",
			"cancel_reason":    "The reason given for the cancellation.",
			"schedule":         "The schedule that created the job, or that started the job's workflow run.",
			"tick":             "The scheduled time of the tick that created the job or its run. Omitted for a job that was started manually.",
			"steps":            "The state of the handler's steps. Omitted if the handler does not use steps.",
			"waiting_for":      "The dependencies that the job is still waiting for, or was waiting for when it finished.",
			"collected":        "The payloads that the job's collect policy has gathered so far. When collection ends, they become the job's payload.",
			"created_by":       createdByDoc,
			"callback_of":      "The batch that created this job as a callback.",
		}),
		"Spec":      submission.FieldDocs(false, map[string]string{"expires_at": "The job would expire if it had not started by this time.", "created_by": createdByDoc}),
		"Collected": {"payloads": "The collected payloads, in submission order."},
		"Attempt": {
			"number":        "The attempt number, starting at 1.",
			"fence":         "The attempt's fencing token, which is the Raft log index at which the attempt was dispatched.",
			"agent":         "The agent that ran the attempt.",
			"node":          "The node that the agent was connected to.",
			"dispatched_at": "When the attempt was dispatched to the agent.",
			"started_at":    "When the handler started. The agent reports this after about a second, or with the result.",
			"wait":          "How long the job had been ready when the handler started.",
			"finished_at":   "When the attempt finished. Omitted while it is in progress.",
			"outcome":       "How the attempt finished. Omitted while it is in progress.",
			"output_size":   "The size of the output that the handler streamed, in bytes.",
		},
		"Failure": {
			"kind":        "The category of the failure: error, panic, timeout, exit, lost, no_handler, dependency, or a kind that the handler defines.",
			"message":     "The error message.",
			"stack":       "The stack trace of a panic.",
			"exit_code":   "The exit code, if the job ran a process.",
			"http_status": "The status code of the HTTP response that caused the failure, if the handler reported one.",
			"permanent":   "Whether the handler marked the failure as not retryable.",
		},
		"Checkpoint": {
			"fence": "The fencing token of the attempt that saved the checkpoint.",
			"at":    "When the checkpoint was saved.",
			"bytes": "The size of the checkpoint data, in bytes.",
		},
		"Paused": pauseFieldDocs(),
		"Progress": {
			"percent": "The percentage complete, from 0 to 100.",
			"step":    "The number of the current step.",
			"steps":   "The total number of steps.",
			"message": "A human-readable progress message.",
			"at":      "When the progress was reported.",
		},
	}
	maps.Copy(docs, stepFieldDocs())
	return docs
}

// stepFieldDocs documents the fields of a job's steps and signals.
func stepFieldDocs() rest.FieldDocs {
	return rest.FieldDocs{
		"Steps": {
			"done":            "The finished steps, in order.",
			"waits":           "The sleeps and waits that have started and not yet ended.",
			"abandoned_waits": "Unfinished sleeps and waits that the handler was not waiting for when the job was last suspended. They keep their deadlines, but do not wake the job.",
			"suspended":       "True from the time an attempt ends because of `waits` until the next attempt begins.",
			"signals":         "Signals that have been received but not yet consumed by a step.",
		},
		"Step": {
			"name":   "The name of the step.",
			"result": "The value that the step returned, or the payload of its signal. Omitted for a sleep, for a failure and once the job has completed.",
			"error":  "The failure that the handler recorded for the step. For a wait that received no signal, the kind is `timeout`.",
			"at":     "When the step finished.",
		},
		"StepWait": {
			"step":   "The name of the waiting step.",
			"signal": "The name of the awaited signal. Omitted if the step is only sleeping.",
			"until":  "When the sleep ends or the wait for the signal times out. Omitted if there is no deadline.",
		},
		"Signal": {
			"name":    "The name of the signal.",
			"payload": "The JSON value sent with the signal.",
			"at":      "When the signal was received.",
			"by":      "The identity that sent the signal.",
		},
	}
}

func pauseFieldDocs() map[string]string {
	return map[string]string{
		"at":     "When the pause started.",
		"by":     "The identity that requested the pause. Omitted if no token was used.",
		"reason": "The reason given for the pause.",
		"until":  "When the pause expires. Omitted if it is indefinite.",
	}
}
