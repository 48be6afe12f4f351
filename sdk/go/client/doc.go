// Package client is the Go client for Orrery's HTTP API.
//
//	c, err := client.New(client.Config{}) // reads ORRERY_ADDR and ORRERY_TOKEN
//	j, err := c.Submit(ctx, api.Submission{Type: "email.send", Payload: Email{To: "ada@example.org"}})
//	j, err = c.Wait(ctx, j.ID)
//	receipt, err := client.Result[Receipt](j)
//
// To have the compiler check payloads and results, define a task with package
// [github.com/orrery-io/orrery/sdk/go/task]. Most applications need only these methods:
//
//   - [Client.Submit] enqueues a job, and [Client.SubmitBatch] enqueues many.
//   - [Client.Wait] waits until a job finishes.
//   - [Client.Call] calls a handler on a connected agent.
//   - [JobsService.Get] and [JobsService.List] read jobs.
//   - [JobsService.Watch] follows a job's progress and output.
//   - [JobsService.Cancel] cancels a job, and [JobsService.Signal] sends it a signal.
//   - [SchedulesService.Put] creates or replaces a schedule.
//   - [RunsService.Start] starts a workflow run, and [RunsService.Wait] waits for it.
//
// # Services
//
// Each resource has a service, which is a field of [Client]:
//
//	j, err := c.Jobs.Get(ctx, id)
//	err = c.Queues.Pause(ctx, "email", "provider outage")
//
// Get reads one resource and List reads many. Put creates or replaces a named resource, Patch changes
// some of its fields, and Delete removes it. The request and response types are in package
// [github.com/orrery-io/orrery/api].
//
// # Workflows
//
// [WorkflowDefinition] builds a workflow from Go values instead of YAML. Store it with
// [WorkflowsService.Put], and run it with [RunsService.Start]. For a complete program, see "Define a
// workflow in Go" in docs/guides/workflows-in-go.md.
//
// # Retries
//
// A Client is safe for concurrent use. You can give it several addresses of one cluster, each a node
// or a load balancer. It repeats a request that is safe to repeat until the request's deadline, which
// is Config.EnqueueTimeout or Config.Timeout. Every try of a write has the same request ID, so the
// cluster applies it once. docs/reference/connections.md has the rules.
//
// # Consistency
//
// A read includes every write that the cluster acknowledged earlier. Without a quorum, reads return
// data that may be stale and call Config.OnStale. A wait never ends on stale data.
//
// # Errors
//
// A failed request returns an [*Error], whether a node rejected the request or no node responded.
// You can compare the error with the sentinel errors of package job:
//
//	if errors.Is(err, job.ErrJobNotFound) { … }
//
// [Error.Kind] classifies the failure. job.Unavailable means that the request had no effect.
// job.Unknown means that the request may have taken effect.
//
// If the context ends, the client returns the context's cause (see context.Cause). In that case, a
// write may or may not have taken effect. You can safely repeat a read, or a submission that has an
// idempotency key.
package client

// There is one file for each area of the API. The shared code is in:
//
//   - request.go: sending one try; retry.go: deadlines, retries and failover
//   - outage.go: failing quickly while the cluster is down; stale.go: leaving a stale node
//   - leader.go: preferring the leader for enqueues
//   - submit_batcher.go: combining concurrent submissions into one request
//   - follow.go and sse.go: resumable event streams
//   - error.go: converting responses and network failures to errors
