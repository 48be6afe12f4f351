package admission

import (
	"fmt"
	"math/bits"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// A new job takes from its task's declaration whatever its submission and its job type leave unset. Unlike a
// type's defaults, those options are no access rules: permissions are checked as if the submission had set them.

// withCurrentTask returns a copy of t that has its share of its task's current declaration.
func (a *Admitter) withCurrentTask(namespace string, typ *model.Type, t *model.Template) model.Template {
	current := *t
	current.Task = nil
	if a.route != payloadOnly && model.CanBeDeclared(t.Type) && a.jobTypes.SchemaVersion() >= gate.Declarations {
		current.Task = a.taskShare(namespace, typ, t)
	}
	return current
}

// taskShare returns nil if the declaration does not affect the job.
func (a *Admitter) taskShare(namespace string, typ *model.Type, t *model.Template) *model.TaskShare {
	declaration := a.jobTypes.Declaration(t.DeclarationKey(namespace, typ.Defaults))
	if a.isOtherApplication(declaration, requiresOf(typ, t)) {
		declaration = nil
	}
	if declaration != nil && declaration.Options == nil {
		return nil
	}

	rules := rulesByRoute[a.route]
	if t.IdempotencyKey != "" { // the key must identify one submission, which the relay depends on
		rules.ignored |= merging
	}
	if (a.route == AwaitedChild || a.route == Compensation) && a.jobTypes.SchemaVersion() < gate.OrderedChildren {
		rules.ignored |= model.OptionOrdering
	}
	left := model.OptionsLeftToTask(t, typ.Defaults)
	if typ.Retention != nil {
		left &^= model.OptionRetention
	}
	if declaration == nil {
		if a.jobTypes.SchemaVersion() < gate.HandBackDelay {
			left &^= model.OptionDelay
		}
		return &model.TaskShare{Early: left & model.EarlyOptions &^ rules.ignored}
	}

	declared := declaration.Options
	if declared.Set&^left&model.OptionQueue != 0 && declared.Values.Queue != declaration.Queue {
		// The agents' roles were checked for the declared queue, which this job does not enter. The hand-back
		// checks them for the job's own queue.
		left &^= model.OptionSecrets | model.OptionOnFailure
	}
	share := &model.TaskShare{Taken: model.TaskOptionsOf(&declared.Values, left&declared.Set&^rules.ignored, declared.NarrowsDisplacement)}
	if !rules.silent {
		share.Ignored = left & declared.Set & rules.ignored
	}
	return share
}

// isOtherApplication reports whether a declaration, which may be nil, requires another value of a label than a job's
// selector does. It then belongs to another application with a task of the same name.
func (a *Admitter) isOtherApplication(declaration *model.Declaration, requires string) bool {
	if requires == "" || declaration == nil || declaration.Options == nil || declaration.Options.Values.Requires == requires {
		return false
	}

	// An invalid selector is nil, and is reported later.
	own, _ := a.CompileSelector(requires)
	declared, _ := a.CompileSelector(declaration.Options.Values.Requires)
	return own.Contradicts(declared)
}

// requiresOf returns the selector that t or its type sets.
func requiresOf(typ *model.Type, t *model.Template) string {
	if typ.Defaults != nil && t.OmittedFields&model.FieldRequires != 0 {
		return typ.Defaults.Requires
	}
	return t.Requires
}

// WithCurrentTask returns a copy of a schedule's definition that has the options which its task declares now.
// Use it to check permissions before the template has been admitted.
func (a *Admitter) WithCurrentTask(namespace string, s *model.ScheduleSpec) *model.ScheduleSpec {
	if s.Workflow != "" {
		return s
	}
	s = new(*s)
	s.Template = a.For(Tick).withCurrentTask(namespace, a.jobTypeOrEmpty(namespace, &s.Template), &s.Template)
	return s
}

// admitWithTask admits a template that withCurrentTask has returned. If the job does without some of its task's
// options, admitWithTask updates t.Task.
func (a *Admitter) admitWithTask(
	principal access.Principal, namespace string, typ *model.Type, t *model.Template, now job.Time,
) (*command.Submit, *Rejection) {
	optional := rulesByRoute[a.route].optional
	if a.resubmission { // the command only has to find the first job, whose task may have had other options
		optional = everyOption
	}

	for {
		submit, rejection := a.admit(principal, namespace, typ, t, now)
		if rejection == nil {
			return submit, nil
		}

		var taken model.OptionSet
		if t.Task != nil {
			taken = t.Task.Taken.Options()
		}
		unusable := rejection.suspects() & taken & optional
		if unusable == 0 {
			rejection.nameSources(t.Type, taken, model.OptionsFromType(t, typ.Defaults))
			return nil, rejection
		}

		// One error can have several suspects, so drop one option at a time. Each pass has fewer.
		unusable = 1 << (bits.Len32(uint32(unusable)) - 1)
		t.Task = &model.TaskShare{
			Taken:    model.TaskOptionsOf(&t.Task.Taken.Values, taken&^unusable, t.Task.Taken.NarrowsDisplacement),
			Ignored:  t.Task.Ignored | unusable,
			Unusable: t.Task.Unusable | unusable,
		}
	}
}

// saveKeys stores the computed keys of an admitted job in its template, next to the expressions that produced them.
func saveKeys(t *model.Template, typ *model.Type, admitted *model.Spec) {
	merged := *t.WithTask(typ.Defaults)
	copyKeysToTemplate(&merged, typ, admitted)
	merged.Unique = admitted.Unique

	own := merged
	own.Task = t.Task
	own.FromTask = 0
	own.IgnoredOptions = 0
	if taken := merged.FromTask; taken != 0 {
		own.Task = new(*t.Task)
		own.Task.Taken = model.TaskOptionsOf(&merged, taken|t.Task.Taken.Set&model.OptionResources, t.Task.Taken.NarrowsDisplacement)
		own.Task.Taken.Values.Metadata = t.Task.Taken.Values.Metadata
		own.Task.Taken.Values.Resources = t.Task.Taken.Values.Resources

		// The template's own fields for those options go back to being unset.
		unset := model.Template{Spec: model.Spec{Queue: t.Queue, Priority: t.Priority, MaxAttempts: t.MaxAttempts}}
		own.CopyOptions(&unset, taken)
		own.Metadata = t.Metadata
		own.Resources = t.Resources
		own.OmittedFields |= t.OmittedFields
	}
	*t = own
}

// conflictsByField lists, for the field of a validation error, the other options that can cause the error.
var conflictsByField = map[string]model.OptionSet{
	"correlation_id": model.OptionUnique,
	"payload":        model.OptionCollect,
	"payload_bytes":  model.OptionCollect,
	"depends_on":     model.OptionOrdering,
	"unique":         model.OptionOrdering,
	"debounce":       model.OptionOrdering | model.OptionDelay,
	"collect":        model.OptionOrdering | model.OptionDelay,
	"expires_in":     model.OptionDelay,
}

// suspectsOf returns the option that a validation error is about, and the options that it may conflict with.
func suspectsOf(err *job.FieldError) (own, others model.OptionSet) {
	field, _, _ := strings.Cut(strings.TrimPrefix(err.Pointer, "/"), "/")
	others = conflictsByField[field]
	if field == "unique" && err.Pointer != "/unique/on_conflict" {
		others = 0
	}
	return model.OptionNamed(field), others
}

// suspects returns the options that may have caused a rejection.
func (r *Rejection) suspects() (options model.OptionSet) {
	if r.Code == CodeInvalidPayload {
		return 0
	}
	for i := range r.Fields {
		own, others := suspectsOf(&r.Fields[i])
		options |= own | others
	}
	return options | r.deniedOption
}

// nameSources adds to each error which of the options behind it the submission has not set itself.
func (r *Rejection) nameSources(jobType string, fromTask, fromType model.OptionSet) {
	source := func(suspects model.OptionSet) string {
		names := func(options model.OptionSet) string { return strings.Join(options.Names(), " and ") }
		declared, removable := suspects&fromTask, suspects&fromTask&model.RemovableOptions
		switch {
		case removable != 0:
			return fmt.Sprintf(`; the task %s declares %s, which you can turn off with "without": [%q]`,
				jobType, names(declared), removable.Names()[0])
		case declared != 0:
			return fmt.Sprintf("; the task %s declares %s", jobType, names(declared))
		case suspects&fromType != 0:
			return fmt.Sprintf("; the job type %s has a default for %s", jobType, names(suspects&fromType))
		}
		return ""
	}

	switch {
	case r.Denied != nil:
		r.Denied = new(*r.Denied)
		r.Denied.Message += source(r.deniedOption &^ (fromType & model.OptionQueue)) // that error names the default itself
		r.Fields[0].Detail = r.Denied.Message
	case r.Code != CodeInvalidPayload:
		for i := range r.Fields {
			own, others := suspectsOf(&r.Fields[i])
			r.Fields[i].Detail += source(own | others)
		}
	}
}

// denialOf returns the rejection of a job that the principal may not submit.
func denialOf(principal access.Principal, namespace string, spec *model.Spec, err *job.Error) *Rejection {
	rejection := denial(err)
	rejection.deniedOption = principal.DeniedOption(namespace, spec)
	return rejection
}
