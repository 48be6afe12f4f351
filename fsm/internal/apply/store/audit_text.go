package store

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// AuditDescriber describes the rows that a command acts on. It reads many tables and changes none.
type AuditDescriber struct {
	*entry.Context
	tables *tables.Set
}

// maxDescribedRows limits the rows that are read for the subject of one audit entry.
const maxDescribedRows = 10

// AuditDraft holds the part of an audit entry that must be read before its command is applied.
type AuditDraft struct {
	subject string
	before  auditFields
}

// Describe starts an item's audit entry, or returns nil if it has none. The subject describes the rows
// that the request identifies only by an ID or a selector, but never those of another namespace.
func (a *AuditDescriber) Describe(item *command.Item) *AuditDraft {
	if item.Audit == nil || item.Audit.Action == "" {
		return nil
	}
	subject := cmp.Or(item.Audit.Subject, a.describeWork(item.Command), a.describeResource(item.Command))
	return &AuditDraft{subject: subject, before: a.storedFields(item.Command)}
}

// describeWork describes the jobs, runs or batches that a command acts on.
func (a *AuditDescriber) describeWork(c command.Command) string {
	switch c := c.(type) {
	case *command.Cancel:
		return a.describeJobs(c.Job)
	case *command.Retry:
		return a.describeJobs(c.Job)
	case *command.RollBackJob:
		return a.describeJobs(c.Job)
	case *command.ReleaseJob:
		return a.describeJobs(c.Job)
	case *command.Promote:
		return a.describeJobs(c.Job)
	case *command.PauseJob:
		return a.describeJobs(c.Job)
	case *command.EditJob:
		return a.describeJobs(c.Job)
	case *command.SignalJob:
		return a.describeJobs(c.Job)
	case *command.RetryDeadLetters:
		return a.describeJobs(c.Jobs...)
	case *command.Delete:
		return a.describeJobs(c.Jobs...)
	case *command.SendRunMessage:
		return a.describeRuns(c.Run)
	case *command.DeleteRuns:
		return a.describeRuns(c.Runs...)
	case *command.CancelBatch:
		return a.describeBatches(c.Batch)
	case *command.DeleteBatches:
		return a.describeBatches(c.Batches...)
	case *command.StartOperation:
		return c.Action.String() + " " + c.Filter
	case *command.StopOperation:
		if o := a.tables.Operations.Row(model.BulkOperationKey(a.Namespace, c.Operation)); o != nil {
			return fact.AuditCreated.Text(o.Action.String()+" "+o.Filter, o.CreatedBy)
		}
	}
	return ""
}

// describeResource describes the definition or credential that a command acts on.
func (a *AuditDescriber) describeResource(c command.Command) string {
	switch c := c.(type) {
	case *command.SetWorkflow:
		return fact.AuditWorkflow.Text(c.Name, c.RunAs)
	case *command.SetSchedule:
		return describeSchedule(&c.Spec, cmp.Or(c.Spec.RunAs, a.Actor))
	case *command.TriggerSchedule:
		if s := a.tables.Schedules.Row(a.NamespacedKey(c.Schedule)); s != nil {
			return describeSchedule(&s.ScheduleSpec, s.ResponsibleIdentity())
		}
	case *command.PauseSchedules:
		return fact.AuditWindow.Text(c.Window)
	case *command.SetResourceOwner:
		return fact.AuditOwner.Text(c.ResourceKind, c.Name)
	case *command.RevokeToken:
		if t := a.Catalog.Token(c.ID); t != nil {
			return fact.AuditToken.Text(t.Kind, t.Identity)
		}
	case *command.RevokeJoinToken:
		return a.describeJoinToken(c.ID)
	case *command.EnrollAgent:
		return a.describeJoinToken(tokenid.Of(c.JoinTokenHash))
	}
	return ""
}

func (a *AuditDescriber) describeJobs(ids ...job.ID) string {
	return describeRows(a, ids, a.tables.Jobs.Get, func(j *model.Job) (string, string) {
		return j.Namespace, fact.AuditCreated.Text(j.AuditSubject(), j.CreatedBy)
	})
}

func (a *AuditDescriber) describeRuns(ids ...job.ID) string {
	return describeRows(a, ids, a.tables.Runs.Get, func(r *model.Run) (string, string) {
		return r.Namespace, fact.AuditCreated.Text(r.AuditSubject(), r.CreatedBy)
	})
}

func (a *AuditDescriber) describeBatches(ids ...job.ID) string {
	return describeRows(a, ids, a.tables.Batches.Get, func(b *model.Batch) (string, string) {
		return b.Namespace, fact.AuditCreated.Text(fact.AuditBatch.Text(b.Description), b.CreatedBy)
	})
}

// describeRows joins the distinct descriptions of the first rows that are in the command's namespace.
func describeRows[T any](a *AuditDescriber, ids []job.ID, get func(context.Context, job.ID) (*T, error),
	describe func(*T) (namespace, text string),
) string {
	var texts []string
	for _, id := range ids[:min(len(ids), maxDescribedRows)] {
		row := entry.Load(get, id)
		if row == nil || a.PredatesNamespace(a.Namespace, id) {
			continue
		}
		if namespace, text := describe(row); namespace == a.Namespace && !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}

	if more := len(ids) - maxDescribedRows; more > 0 {
		texts = append(texts, fact.AuditMoreRows.Text(more))
	}
	return strings.Join(texts, "; ")
}

func (a *AuditDescriber) describeJoinToken(id string) string {
	if t := a.tables.JoinToken(id); t != nil && t.Namespace == a.Namespace {
		return fact.AuditJoinToken.Text(t.CreatedBy)
	}
	return ""
}

func describeSchedule(s *model.ScheduleSpec, runAs string) string {
	if s.Workflow != "" {
		return fact.AuditWorkflow.Text(s.Workflow, runAs)
	}
	return fact.AuditType.Text(s.Template.Type, runAs)
}

// auditDetail returns the Detail field for a successful command.
func auditDetail(c command.Command, r *command.Result) string {
	if c, ok := c.(*command.MuteAlert); ok && c.Until != 0 {
		return fact.AuditMute.Text(c.From, c.Until)
	}
	return fact.AuditCommand.Text(c.Kind(), fact.Optional(cmp.Or(r.Job, r.Run)), fact.Optional(r.AffectedCount), auditedOption(c))
}

// auditedOption names an option that makes a command repeat or skip work, or returns "".
func auditedOption(c command.Command) string {
	switch c := c.(type) {
	case *command.Retry:
		if c.UseRecorded {
			return fact.AuditRecordedInput.Text()
		}
		return fact.AuditRetry.Text(c.From, c.Only)
	case *command.Cancel:
		if c.Force {
			return fact.AuditForced.Text()
		}
	case *command.StartOperation:
		if c.Force {
			return fact.AuditForced.Text()
		}
	}
	return ""
}

// LabelPairs formats each label as key=value.
func LabelPairs(labels job.Labels) (pairs []string) {
	for _, l := range labels {
		pairs = append(pairs, l.Key+"="+l.Value)
	}
	return pairs
}
