package stepapi

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler holds what the sessions of all agents share.
type Handler struct {
	*backend.Backend
	Admitter    *admission.Admitter
	Definitions *runs.DefinitionCache
	readers     chan struct{} // limits the pages that are being built
}

// New returns a Handler.
func New(b *backend.Backend, admitter *admission.Admitter, definitions *runs.DefinitionCache) *Handler {
	return &Handler{b, admitter, definitions, make(chan struct{}, 4)}
}

// Session serves one agent's connection. It is safe for concurrent use.
type Session struct {
	*Handler
	namespace, identity string
	tokenID             string // "" unless the cluster issued the token
	client              *model.AuditEntry
}

// maxPageEntries limits a page of outcomes, which is also limited in bytes.
const maxPageEntries = 1000

// NewSession returns the session of the agent that connects with the request x.
func (h *Handler) NewSession(x *rest.Exchange) *Session {
	s := &Session{Handler: h, namespace: x.Namespace, identity: x.Principal.Name, client: x.NewAuditEntry()}
	if x.TokenGrant != nil {
		s.tokenID, _, _ = strings.Cut(x.TokenGrant.Credential, " ")
	}
	return s
}

// Serve answers a valid request of an attempt that the agent holds. It returns nil if the agent should
// send the request again.
func (s *Session) Serve(ctx context.Context, m *wire.Step) *wire.StepAck {
	if s.Machine.WaitApplied(ctx, uint64(m.Fence)) != nil {
		return nil
	}
	serve := s.startChildren
	if m.Read != nil {
		serve = s.read
	}
	ack := m.Ack()
	err := serve(ctx, m, ack)
	if err == nil {
		return ack
	}
	problem, ok := errors.AsType[*job.Error](err)
	if !ok || errors.Is(err, job.ErrStaleFence) {
		return nil
	}
	switch problem.Kind {
	case job.Overloaded: // the job is suspended, and tries again later
		ack.Pending = true
	case job.Invalid, job.TooLarge, job.Forbidden, job.NotFound, job.Conflict, job.IdempotencyMismatch:
		ack = m.Ack()
		ack.Reject(problem)
	default:
		return nil
	}
	return ack
}

// load returns the job of m, and its step if that is stored.
func (s *Session) load(ctx context.Context, m *wire.Step) (*model.Job, *job.Step, error) {
	j, err := s.Machine.Job(ctx, m.Job)
	if err != nil {
		return nil, nil, err
	}
	if j.Namespace != s.namespace || j.Fence != m.Fence || !j.State.Active() {
		return nil, nil, job.ErrStaleFence
	}
	step, err := s.Machine.Query().JobStep(ctx, j, m.Name)
	return j, step, err
}

// predatesRestore reports whether the attempt may have seen steps that the cluster no longer has. It then
// gets no outcomes, so that the next attempt replays the job from the restored state.
func (s *Session) predatesRestore(m *wire.Step) bool {
	return uint64(m.Fence) < s.Machine.Settings().EffectiveSettings().RestoreIndex
}

// startChildren proposes the page in m if it is the next one, and reports the state of the step.
func (s *Session) startChildren(ctx context.Context, m *wire.Step, ack *wire.StepAck) error {
	if s.predatesRestore(m) {
		ack.Pending, ack.Created = true, m.Children.Offset
		return nil
	}
	j, err := s.report(ctx, m, ack)
	addsChildren := len(m.Children.Jobs) > 0 && m.Children.Offset == ack.Created || m.Children.Count == 0
	if err != nil || !ack.Pending || !addsChildren {
		return err
	}
	if err := s.propose(ctx, j, m); err != nil {
		return err
	}
	_, err = s.report(ctx, m, ack)
	return err
}

// report describes the stored state of a child step in ack.
func (s *Session) report(ctx context.Context, m *wire.Step, ack *wire.StepAck) (*model.Job, error) {
	j, step, err := s.load(ctx, m)
	ack.Pending = true
	if err != nil || step == nil {
		return j, err
	}
	if err := model.CheckChildStep(step, m.Children.Kind, m.Children.Count, m.Children.Digest); err != nil {
		return nil, err
	}
	ack.ReportChildStep(step)
	return j, nil
}

func (s *Session) propose(ctx context.Context, parent *model.Job, m *wire.Step) error {
	by, page := access.Resolve(s.Machine, s.identity), m.Children
	children, err := s.admitPage(ctx, by, parent, page)
	if err != nil {
		return err
	}
	item := command.Item{
		Namespace: s.namespace, Actor: s.identity,
		Audit: &model.AuditEntry{Identity: s.client.Identity, TokenID: s.client.TokenID, Address: s.client.Address},
		Command: &command.StartChildren{
			Job: m.Job, Fence: m.Fence, Name: m.Name, StepKind: page.Kind, Count: page.Count, Digest: page.Digest,
			Timeout: job.Duration(page.TimeoutMillis), Handled: m.Handled, Offset: page.Offset, Children: children,
		},
	}
	if s.tokenID != "" {
		item.Credential = access.Credential(s.tokenID, by)
	}
	if err := s.CheckRelatedJobsSize(item); err != nil {
		return err
	}
	results, err := s.Node.Propose(ctx, item)
	if err != nil {
		return err
	}
	return cmp.Or(results[0].Error(), s.Machine.WaitApplied(ctx, results[0].Index))
}

// read returns a page of the job's steps, or of the outcomes of a map.
func (s *Session) read(ctx context.Context, m *wire.Step, ack *wire.StepAck) error {
	ack.Page = &wire.StepPage{Offset: m.Read.Offset}
	for !s.predatesRestore(m) {
		applied, _ := s.Machine.AppliedPosition()
		j, step, err := s.load(ctx, m)
		if err != nil {
			return err
		}
		if m.Name == "" || step != nil && step.At != 0 {
			return s.fillPage(ctx, j, step, ack.Page)
		}
		// The leader has reported the end of the map before this node applied it.
		if err := s.Machine.WaitApplied(ctx, applied+1); err != nil {
			return err
		}
	}
	return nil
}

// fillPage reads the children of a finished step, or the job's steps if step is nil.
func (s *Session) fillPage(ctx context.Context, j *model.Job, step *job.Step, page *wire.StepPage) error {
	select {
	case s.readers <- struct{}{}:
		defer func() { <-s.readers }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if step == nil {
		steps, err := s.Machine.Query().JobSteps(ctx, j, page.Offset, maxPageEntries)
		for i := range steps {
			page.Outcomes = append(page.Outcomes, wire.CompletedStepOf(&steps[i]))
		}
		return err
	}
	if step.Kind != job.StepMap || step.Children.Completed+step.Children.Failed < step.Children.Count {
		return job.Errorf(job.Invalid, "invalid_step", "step %q is not a map whose children have all finished", step.Name)
	}
	limit := min(maxPageEntries, max(0, step.Children.Count-page.Offset))
	children, err := s.Machine.Query().JobChildren(ctx, j.ID, step.Name, page.Offset, limit)
	for _, c := range children {
		page.Outcomes = append(page.Outcomes, wire.CompletedStep{Child: c.ID, Index: c.Index, Result: c.Result, Binary: c.Binary, Error: wire.FailureOf(c.Error)})
	}
	return err
}
