// Package admission is the single path by which new and edited jobs enter the cluster.
//
// [Admitter.AdmitJob] applies the defaults of the job's type and the options of its task, checks permissions,
// computes limit keys and the uniqueness digest, validates the result and checks the payload against the type's schema.
// Templates, edits and calls go through the same function.
//
// Admission evaluates schemas, expressions and selectors that users wrote. It runs in request
// handlers and leader services, never in apply, in the proposer or under the scheduler's lock. It
// uses the definition of the job type in this node's current state. Stored jobs are not validated
// again.
//
// admission.go has the entry points, edit.go handles edits, schema.go validates payloads, keys.go
// computes limit keys and unique.go computes the uniqueness digest. task_options.go applies a task's
// declaration, with the exceptions in routes.go and ancestors.go. hello.go checks what agents declare, and hand_back.go
// admits a job that an agent has handed back.
//
// Load shedding is implemented separately, in package cluster.
package admission
