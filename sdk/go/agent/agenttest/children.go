package agenttest

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// childSpec holds the fields of a child that affect its handler.
type childSpec struct {
	Type, Queue, Workflow string
	Payload, Input        job.JSON
	PayloadBytes          []byte `json:"payload_bytes"`
	Priority              *int
	MaxAttempts           int `json:"max_attempts"`
	Retry                 job.Retry
	Timeout               job.Duration
	Metadata              map[string]string
	Tags, Secrets         []string
}

// detachedOptions holds the options that a node rejects for an awaited child.
var detachedOptions = []string{"unique", "debounce", "collect", "idempotency_key", "depends_on", "batch"}

func checkAwaitable(page job.JSON) error {
	var children []map[string]job.JSON
	_ = json.Unmarshal(page, &children) // the caller has decoded it
	for _, child := range children {
		for _, option := range detachedOptions {
			if child[option] != nil {
				return fmt.Errorf("%s has the option %s, which only a detached job can have", child["type"], option)
			}
		}
	}
	return nil
}

// addChildren creates one page of a step's children. Detached children are recorded, but do not run.
func (c *cluster) addChildren(s *step, request *wire.StepChildren) error {
	if request.Offset < len(s.children) {
		return nil // a resent page
	}
	var page []childSpec
	// A page without children may have no JSON to decode, so an error counts only if children remain.
	if err := json.Unmarshal(request.Jobs, &page); err != nil && request.Offset < request.Count {
		return err
	}
	if s.kind != job.StepDetach {
		if err := checkAwaitable(request.Jobs); err != nil {
			return err
		}
	}

	for _, spec := range page {
		if spec.Workflow != "" {
			spec.Type = spec.Workflow
			spec.Payload = spec.Input
		}

		id := c.recordChild(s, &spec)
		if s.kind == job.StepDetach {
			c.endStep(s, wire.CompletedStep{Result: job.JSON(id.String())})
		} else {
			c.createChild(s, id, &spec)
		}
	}

	if s.kind == job.StepMap && s.count == 0 {
		c.endStep(s, wire.CompletedStep{})
	}
	return nil
}

// recordChild adds a child to Outcome.Children, and returns its ID.
func (c *cluster) recordChild(s *step, spec *childSpec) job.ID {
	c.lastID++
	s.owner.children = append(s.owner.children, Child{
		Step:         s.name,
		Type:         spec.Type,
		Payload:      spec.Payload,
		PayloadBytes: spec.PayloadBytes,
	})
	return c.lastID
}

func (c *cluster) createChild(s *step, id job.ID, spec *childSpec) {
	parent := &s.owner.dispatch
	secrets := make(map[string]string)
	for _, name := range spec.Secrets {
		secrets[name] = c.root.dispatch.Secrets[name]
	}
	metadata := make(map[string]string)
	maps.Copy(metadata, parent.Metadata)
	maps.Copy(metadata, spec.Metadata)

	child := &simJob{
		parent:      s,
		index:       len(s.children),
		steps:       make(map[string]*step),
		maxAttempts: cmp.Or(spec.MaxAttempts, job.DefaultMaxAttempts),
		retry:       spec.Retry,
		dispatch: wire.Dispatch{
			Job:               id,
			Fence:             1,
			Parent:            parent.Job,
			Type:              spec.Type,
			Queue:             cmp.Or(spec.Queue, job.DefaultQueue),
			Attempt:           1,
			MaxAttempts:       1,
			CreatedUnixMillis: time.Now().UnixMilli(),
			TimeoutMillis:     int64(spec.Timeout),
			Payload:           spec.Payload,
			PayloadBytes:      spec.PayloadBytes,
			Metadata:          metadata,
			Tags:              spec.Tags,
			Secrets:           secrets,
			Priority:          *cmp.Or(spec.Priority, &parent.Priority),
			CorrelationID:     parent.CorrelationID,
			Traceparent:       parent.Traceparent,
		},
	}

	s.children = append(s.children, child)
	c.jobs[id] = child
	c.ready = append(c.ready, child)
}

// outcome describes a finished child to its parent.
func (j *simJob) outcome() wire.CompletedStep {
	outcome := wire.CompletedStep{Child: j.dispatch.Job, Index: j.index, Result: j.result.Result, Error: j.result.Error}
	if j.result.ResultDiscarded {
		outcome.Error = &wire.Failure{Kind: job.ResultDiscardedCode, Message: j.result.Warning}
	}
	if len(j.result.ResultBytes) > 0 {
		outcome.Binary = true
		outcome.Result = job.JSON(strconv.Quote(base64.StdEncoding.EncodeToString(j.result.ResultBytes)))
	}
	return outcome
}

// reportChild ends the step of a finished child, if that child decides it. A map waits for all of its children,
// and any other step ends with its first successful child. When the last child has finished, the step ends
// with the first failure, if there was one.
func (c *cluster) reportChild(child *simJob) {
	s := child.parent
	outcome := child.outcome()
	s.finishedChildren++
	s.mayHaveWorked = s.mayHaveWorked || child.hasUnknownEffect()
	if outcome.Error != nil && s.firstFailure == nil {
		s.firstFailure = &outcome
	}

	switch {
	case child.result.Error == nil && s.kind != job.StepMap:
		c.endStep(s, outcome)
	case s.finishedChildren == s.count && s.firstFailure != nil:
		c.endStep(s, *s.firstFailure)
	case s.finishedChildren == s.count:
		c.endStep(s, wire.CompletedStep{})
	}
}

// handleReject fails the job under test if the agent has no handler for a descendant.
func (c *cluster) handleReject(m *wire.Reject) {
	if !c.isHalted {
		c.abort(m.Reason + "; register children in agenttest.Job.Children")
	}
}
