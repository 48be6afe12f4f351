package jobimport

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// preserved has a sample of each field that a copy keeps.
var preserved = map[string]string{
	"Type":           `"type":"mail"`,
	"Queue":          `"queue":"bulk"`,
	"Payload":        `"payload":{"n":12345678901234567890}`,
	"PayloadBytes":   `"payload_bytes":"AP8="`,
	"Priority":       `"priority":0`,
	"MaxAttempts":    `"max_attempts":7`,
	"Retry":          `"retry":{"backoff":"fixed","initial":"3s","on":["timeout"]}`,
	"Timeout":        `"timeout":"5s"`,
	"Lease":          `"lease":"9s"`,
	"ExpiresAt":      `"expires_at":"2030-01-01T00:00:00Z"`,
	"RunAt":          `"run_at":"2030-01-01T00:00:00Z"`,
	"Tags":           `"tags":["a"]`,
	"Metadata":       `"metadata":{"a":"b","imported_from":"1"}`,
	"CorrelationID":  `"correlation_id":"c"`,
	"Traceparent":    `"traceparent":"t"`,
	"IdempotencyKey": `"idempotency_key":"k"`,
	"Retention":      `"retention":"1h"`,
	"Concurrency":    `"concurrency":[{"key":"k","limit":2}]`,
	"Rate":           `"rate":[{"key":"k","n":2,"per":"1s"}]`,
	"FairnessKey":    `"fairness_key":"f"`,
	"OrderingKey":    `"ordering_key":"o"`,
	"Requires":       `"requires":"env=prod"`,
	"Placement":      `"placement":"pack"`,
	"Resources":      `"resources":{"gpu":2}`,
	"Unique":         `"unique":{"by":["queue"],"on_conflict":"reject"}`,
	"Secrets":        `"secrets":["s"]`,
	"OnFailure":      `"on_failure":"cleanup"`,
}

// rejected has a sample of each field that prevents an import, and the difference that allows it, if any.
var rejected = map[string]struct{ sample, unless string }{
	"Steps":           {`"steps":{"more":1}`, ""},
	"Checkpoint":      {`"checkpoint":{}`, ""},
	"RunStep":         {`"run_step":{}`, ""},
	"Parent":          {`"parent":{}`, ""},
	"FailureOf":       {`"failure_of":{"id":1,"state":"failed"}`, ""},
	"Trimmed":         {`"trimmed":true`, ""},
	"HeldUntil":       {`"held_until":"2030-01-01T00:00:00Z"`, ""},
	"State":           {`"state":"failed"`, "attempts"},
	"Attempts":        {`"attempts":[{"outcome":"lost"}]`, "attempts"},
	"AttemptsDropped": {`"attempts_dropped":1`, "attempts"},
	"MaxAttempts":     {`"max_attempts":1`, "at-most-once"},
	"CreatedBy":       {`"created_by":"ann"`, ""},
	"Initiators":      {`"initiators":["ann"]`, ""},
	"Paused":          {`"paused":{}`, "pause"},
	"Schedule":        {`"schedule":"s"`, "schedule"},
	"Batch":           {`"batch":1`, "batch"},
	"CallbackOf":      {`"callback_of":1`, "batch"},
	"OrderingKey":     {`"ordering_key":"o"`, "order"},
	"Debounce":        {`"debounce":{"wait":"1s"}`, "deduplication"},
	"Unique":          {`"unique":{"period":"1h"}`, "deduplication"},
	"Concurrency":     {`"concurrency":[{"key":"k","when_full":"keep_newest"}]`, "order"},
}

// otherFields lists the remaining fields under the reason why they need no sample.
var otherFields = map[string]string{
	"translated or checked by the importer": "ID Namespace ReadyAt DependsOn WaitingFor Collect Collected",
	"set only on a skipped job":             "Result ResultBytes ResultDiscarded CancelRequested CancelReason",
	"set only with Steps":                   "Ledger Locks KeepsKeysFor",
	"set only with Parent":                  "RetriedAlone",
	"set only with RunStep":                 "Workflow RestoresAgent MinRetention",
	"set only with Schedule":                "Tick AwaitsTurn",
	"set only with Schedule or RunStep":     "InitialLease",
	"set only with FailureOf":               "UnvalidatedInput",
	"set only with HeldUntil":               "HeldOutcome",
	"derived from the agent":                "AgentLost",
	"binds only a child or saved progress":  "PinnedVersion",
	"describes attempts":                    "StartedAt FinishedAt Fence Agent Failures Lost Snoozed Error Warning ErrorGroup Progress RemoteTimeout DroppedRunTime DroppedOutputBytes HasStoredOutput OutputStopped InlineLogs FailureHandler",
	"computed for the copy":                 "Rev CreatedAt Relations KeyExpressions DisplacementScope QueueChanged ResumedAt ExcludedFromTypeCounts EventIndexes OrderingKeyFrom JobAhead JobBehind Unset FromTask IgnoredOptions PayloadVersion",
}

func TestEveryStoredFieldIsClassified(t *testing.T) {
	var others []string
	for _, names := range otherFields {
		others = append(others, strings.Fields(names)...)
	}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[model.Job]()) {
		if !f.Anonymous && preserved[f.Name] == "" && rejected[f.Name].sample == "" && !slices.Contains(others, f.Name) {
			t.Errorf("decide whether an import preserves or rejects Job.%s", f.Name)
		}
	}
}

func TestPreservedFields(t *testing.T) {
	for name, sample := range preserved {
		t.Run(name, func(t *testing.T) {
			j := pendingJob(t, sample)
			s, err := New(nil, "ops", []string{"order"}).prepare(t.Context(), j)
			if err != nil {
				t.Fatal(err)
			}
			text, err := json.Marshal(s)
			if err != nil {
				t.Fatal(err)
			}
			copied := pendingJob(t, string(text[1:len(text)-1]))
			field := func(j *job.Job) any { return reflect.ValueOf(*j.Spec).FieldByName(name).Interface() }
			if !reflect.DeepEqual(field(copied), field(j)) {
				t.Errorf("the submission %s lacks %s", text, sample)
			}
		})
	}
}

func TestRejectedFields(t *testing.T) {
	for name, c := range rejected {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := pendingJob(t, c.sample)
				others := slices.DeleteFunc(slices.Clone(Differences), func(d string) bool { return d == c.unless })
				if _, err := New(nil, "ops", others).prepare(t.Context(), j); !rejectsOneJob(err) {
					t.Errorf("got %v, want a rejection", err)
				}
				if _, err := New(nil, "ops", Differences).prepare(t.Context(), j); c.unless != "" && err != nil {
					t.Errorf("ignoring %s: %v", c.unless, err)
				}
			})
		})
	}
}

func pendingJob(t *testing.T, fields string) *job.Job {
	t.Helper()
	j := &job.Job{ID: 1, State: job.Pending, Spec: &job.Spec{Type: "echo", Priority: 4, MaxAttempts: 5, CreatedBy: "ops"}}
	if err := json.Unmarshal([]byte("{"+fields+"}"), j); err != nil {
		t.Fatal(err)
	}
	return j
}
