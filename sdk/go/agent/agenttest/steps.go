package agenttest

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// stepRunner plays the cluster's part in the durable steps of a job and its descendants. It runs the
// children of a step one at a time, and withholds its response meanwhile, so that their parent is not
// suspended.
type stepRunner struct {
	root *wire.Dispatch
	// signals are the signals that no wait has consumed.
	signals []job.Signal
	steps   map[stepKey]*step
	// running holds the step of each running child.
	running map[job.ID]*step
	lastID  job.ID
	// rootSteps and rootChildren become Outcome.Steps and Outcome.Children.
	rootSteps    []string
	rootChildren []Child
}

type stepKey struct {
	job  job.ID
	name string
}

type step struct {
	request  *wire.Step    // the latest message
	response *wire.StepAck // nil until it is decided
	children []childSpec
	outcomes []wire.CompletedStep
	// isStuck is set if a child was suspended or snoozed, and so will never finish.
	isStuck bool
}

// childSpec holds the fields of a child that affect its handler.
type childSpec struct {
	Type, Queue, Workflow string
	Payload, Input        job.JSON
	PayloadBytes          []byte `json:"payload_bytes"`
	Timeout               job.Duration
	Metadata              map[string]string
	Tags, Secrets         []string
}

func newStepRunner(root *wire.Dispatch) *stepRunner {
	return &stepRunner{root: root, lastID: root.Job, steps: make(map[stepKey]*step), running: make(map[job.ID]*step)}
}

// handleMessage returns the responses to m if it is about a step or a descendant, and false otherwise.
func (r *stepRunner) handleMessage(m *wire.Message) ([]wire.Message, bool) {
	switch root := r.root.Job; {
	case m.Step != nil:
		return r.handleStep(m.Step), true
	case m.Result != nil && m.Result.Job != root:
		return append(r.handleResult(m.Result), wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: 1, Accepted: true}}), true
	case m.Reject != nil && m.Reject.Job != root:
		return r.handleReject(m.Reject), true
	case m.Log != nil && m.Log.Job != root:
		return []wire.Message{{LogAck: &wire.LogAck{Job: m.Log.Job, Fence: 1, AckedThroughSeq: m.Log.Lines[len(m.Log.Lines)-1].Seq}}}, true
	case m.Checkpoint != nil && m.Checkpoint.Job != root:
		return []wire.Message{{CheckpointAck: &wire.CheckpointAck{Job: m.Checkpoint.Job, Fence: 1, Seq: m.Checkpoint.Seq}}}, true
	}
	return nil, m.Progress != nil && m.Progress.Job != r.root.Job
}

func (r *stepRunner) handleStep(m *wire.Step) []wire.Message {
	key := stepKey{m.Job, m.Name}
	s := cmp.Or(r.steps[key], new(step))
	r.steps[key] = s
	s.request = m
	switch {
	case m.Read != nil:
		return s.ack(wire.StepAck{Page: &wire.StepPage{Offset: m.Read.Offset, Outcomes: s.outcomes[m.Read.Offset:][:1]}})
	case s.response != nil && (!s.response.Pending || m.Error == nil):
		return s.ack(*s.response)
	case m.Children != nil:
		return r.addChildren(s, m.Children)
	case m.Wait != nil && m.Wait.Signal != "":
		return r.decide(s, r.consumeSignal(m.Wait))
	}
	return r.decide(s, wire.StepAck{Error: m.Error})
}

func (s *step) ack(ack wire.StepAck) []wire.Message {
	m := s.request
	ack.Job, ack.Fence, ack.Name, ack.Seq = m.Job, m.Fence, m.Name, m.Seq
	ack.Created = len(s.children)
	return []wire.Message{{StepAck: &ack}}
}

func (r *stepRunner) decide(s *step, response wire.StepAck) []wire.Message {
	s.response = &response
	if s.request.Job == r.root.Job && !response.Pending {
		r.rootSteps = append(r.rootSteps, s.request.Name)
	}
	return s.ack(response)
}

// consumeSignal ends a wait, unless it has no timeout and the test did not supply its signal.
func (r *stepRunner) consumeSignal(w *wire.StepWait) (ack wire.StepAck) {
	switch i := slices.IndexFunc(r.signals, func(s job.Signal) bool { return s.Name == w.Signal }); {
	case i >= 0:
		ack.Result = r.signals[i].Payload
		r.signals = slices.Delete(r.signals, i, i+1)
	case w.TimeoutMillis > 0:
		ack.Error = &wire.Failure{Kind: "timeout"}
	default:
		ack.Pending = true
	}
	return ack
}

func (r *stepRunner) addChildren(s *step, request *wire.StepChildren) []wire.Message {
	if request.Offset < len(s.children) {
		return nil // a resent page
	}
	var page []childSpec
	if err := json.Unmarshal(request.Jobs, &page); err != nil && request.Count > 0 {
		return r.decide(s, wire.StepAck{RejectionReason: err.Error()})
	}
	for _, c := range page {
		if c.Workflow != "" {
			c.Type, c.Payload = c.Workflow, c.Input
		}
		s.children = append(s.children, c)
		if s.request.Job == r.root.Job {
			r.rootChildren = append(r.rootChildren, Child{Step: s.request.Name, Type: c.Type, Payload: c.Payload, PayloadBytes: c.PayloadBytes})
		}
	}
	switch {
	case len(s.children) < request.Count:
		return s.ack(wire.StepAck{Pending: true})
	case request.Kind == job.StepDetach:
		r.lastID++
		return r.decide(s, wire.StepAck{Outcome: &wire.CompletedStep{Result: job.JSON(r.lastID.String())}})
	}
	return r.advance(s)
}

// advance starts the step's next child, or decides the step if none remains.
func (r *stepRunner) advance(s *step) []wire.Message {
	var outcome wire.CompletedStep
	switch {
	case len(s.outcomes) < len(s.children):
		return []wire.Message{{Dispatch: r.dispatch(s, &s.children[len(s.outcomes)])}}
	case s.isStuck && s.request.Children.TimeoutMillis == 0:
		return r.decide(s, wire.StepAck{Pending: true})
	case s.isStuck:
		outcome.Error = &wire.Failure{Kind: "timeout", Message: "the step timed out"}
	default:
		if i := slices.IndexFunc(s.outcomes, func(o wire.CompletedStep) bool { return o.Error != nil }); i >= 0 {
			outcome = s.outcomes[i]
		}
	}
	return r.decide(s, wire.StepAck{Outcome: &outcome})
}

func (r *stepRunner) dispatch(s *step, c *childSpec) *wire.Dispatch {
	r.lastID++
	r.running[r.lastID] = s
	secrets := make(map[string]string)
	for _, name := range c.Secrets {
		secrets[name] = r.root.Secrets[name]
	}
	return &wire.Dispatch{
		Job: r.lastID, Fence: 1, Parent: s.request.Job, Type: c.Type, Queue: cmp.Or(c.Queue, job.DefaultQueue),
		Attempt: 1, MaxAttempts: 1, CreatedUnixMillis: time.Now().UnixMilli(), TimeoutMillis: int64(c.Timeout),
		Payload: c.Payload, PayloadBytes: c.PayloadBytes, Metadata: c.Metadata, Tags: c.Tags, Secrets: secrets,
		CorrelationID: r.root.CorrelationID, Traceparent: r.root.Traceparent,
	}
}

// handleResult continues the step of a child that has finished. It ignores a resent result.
func (r *stepRunner) handleResult(result *wire.Result) []wire.Message {
	s := r.running[result.Job]
	if s == nil {
		return nil
	}
	delete(r.running, result.Job)
	outcome := wire.CompletedStep{Child: result.Job, Index: len(s.outcomes), Result: result.Result, Error: result.Error}
	if len(result.ResultBytes) > 0 {
		outcome.Binary = true
		outcome.Result = job.JSON(strconv.Quote(base64.StdEncoding.EncodeToString(result.ResultBytes)))
	}
	if result.Outcome == "completed" && s.request.Children.Kind != job.StepMap {
		return r.decide(s, wire.StepAck{Outcome: &outcome})
	}
	s.outcomes = append(s.outcomes, outcome)
	s.isStuck = s.isStuck || result.Outcome == "snoozed"
	return r.advance(s)
}

// handleReject fails the parent of a child that the agent has rejected.
func (r *stepRunner) handleReject(m *wire.Reject) []wire.Message {
	return r.decide(r.running[m.Job], wire.StepAck{RejectionReason: m.Reason + "; register children in agenttest.Job.Children"})
}
