package model

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// taskOptions lists the options that a task can declare.
var taskOptions = []struct {
	bit  OptionSet
	name string
	copy func(to, from *Template)
}{
	{OptionQueue, "queue", func(to, from *Template) { to.Queue = from.Queue }},
	{OptionSet(FieldPriority), "priority", func(to, from *Template) { to.Priority = from.Priority }},
	{OptionSet(FieldMaxAttempts), "max_attempts", func(to, from *Template) { to.MaxAttempts = from.MaxAttempts }},
	{OptionSet(FieldRetry), "retry", func(to, from *Template) { to.Retry = from.Retry }},
	{OptionSet(FieldTimeout), "timeout", func(to, from *Template) { to.Timeout = from.Timeout }},
	{OptionSet(FieldLease), "lease", func(to, from *Template) { to.Lease = from.Lease }},
	{OptionSet(FieldTags), "tags", func(to, from *Template) { to.Tags = from.Tags }},
	{OptionConcurrency, "concurrency", func(to, from *Template) { to.Concurrency = from.Concurrency }},
	{OptionSet(FieldRate), "rate", func(to, from *Template) { to.Rate = from.Rate }},
	{OptionSet(FieldFairness), "fairness_key", func(to, from *Template) {
		to.FairnessKey, to.FairnessKeyFrom = from.FairnessKey, from.FairnessKeyFrom
	}},
	{OptionSet(FieldRequires), "requires", func(to, from *Template) { to.Requires = from.Requires }},
	{OptionSet(FieldPlacement), "placement", func(to, from *Template) { to.Placement = from.Placement }},
	{OptionResources, "resources", func(to, from *Template) { to.Resources = from.Resources }},
	{OptionOnFailure, "on_failure", func(to, from *Template) { to.OnFailure = from.OnFailure }},
	{OptionRetention, "retention", func(to, from *Template) { to.Retention = from.Retention }},
	{OptionSecrets, "secrets", func(to, from *Template) { to.Secrets = from.Secrets }},
	{OptionMetadata, "metadata", func(to, from *Template) { to.Metadata = MergeLabels(from.Metadata, to.Metadata) }},
	{OptionExpiry, "expires_in", func(to, from *Template) { to.ExpiresIn = from.ExpiresIn }},
	{OptionOrdering, "ordering_key", func(to, from *Template) {
		to.OrderingKey, to.OrderingKeyFrom = from.OrderingKey, from.OrderingKeyFrom
	}},
	{OptionUnique, "unique", func(to, from *Template) { to.Unique = from.Unique }},
	{OptionDebounce, "debounce", func(to, from *Template) { to.Debounce = from.Debounce }},
	{OptionCollect, "collect", func(to, from *Template) { to.Collect = from.Collect }},
	{OptionDelay, "delay", func(to, from *Template) { to.Delay = from.Delay }},
}

// OptionNamed returns the option that a submission's field sets, or zero if a task cannot declare the field.
func OptionNamed(field string) OptionSet {
	for i := range taskOptions {
		option := &taskOptions[i]
		hasExpression := option.bit&(OptionSet(FieldFairness)|OptionOrdering) != 0
		if field == option.name || hasExpression && field == option.name+"_from" {
			return option.bit
		}
	}
	return 0
}

// Names returns the JSON names of the options in o.
func (o OptionSet) Names() (names []string) {
	for i := range taskOptions {
		if o&taskOptions[i].bit != 0 {
			names = append(names, taskOptions[i].name)
		}
	}
	return names
}

// CopyOptions gives t the values that some options have in another template. They then count as t's own.
func (t *Template) CopyOptions(from *Template, options OptionSet) {
	for i := range taskOptions {
		if options&taskOptions[i].bit != 0 {
			taskOptions[i].copy(t, from)
		}
	}
	t.OmittedFields &^= options.Fields() | bitIf(options&OptionOrdering != 0, FieldOrdering)
}

// TaskOptionsOf returns some of the options of t, or nil if the set is empty.
func TaskOptionsOf(t *Template, options OptionSet, narrowsDisplacement bool) *TaskOptions {
	if options == 0 {
		return nil
	}
	o := &TaskOptions{Set: options, NarrowsDisplacement: narrowsDisplacement && options&OptionConcurrency != 0}
	o.Values.CopyOptions(t, options)
	return o
}

// Options returns o.Set, or zero if o is nil.
func (o *TaskOptions) Options() OptionSet {
	if o == nil {
		return 0
	}
	return o.Set
}

// Differences returns the options that only one of o and other has, or that have different values. Either may be nil.
func (o *TaskOptions) Differences(other *TaskOptions) OptionSet {
	common := o.Options() & other.Options()
	differences := o.Options() ^ other.Options()
	for i := range taskOptions {
		if bit := taskOptions[i].bit & common; bit != 0 && !bytes.Equal(o.only(bit).Encode(), other.only(bit).Encode()) {
			differences |= bit
		}
	}
	return differences
}

func (o *TaskOptions) only(options OptionSet) *TaskOptions {
	return TaskOptionsOf(&o.Values, options, o.NarrowsDisplacement)
}

// Encode returns bytes that are equal for equal options. They are empty if o is nil.
func (o *TaskOptions) Encode() []byte {
	if o == nil {
		return nil
	}
	encoded, _ := o.MarshalMsg(nil) // encoding a struct without maps or interfaces cannot fail
	return encoded
}

// Equal reports whether two shares, which may be nil, have the same effect.
func (s *TaskShare) Equal(other *TaskShare) bool {
	if s == nil || other == nil {
		return s == other
	}
	sameSets := s.Ignored == other.Ignored && s.Unusable == other.Unusable && s.Early == other.Early
	return sameSets && bytes.Equal(s.Taken.Encode(), other.Taken.Encode())
}

// OptionsLeftToTask returns the options that neither t nor the defaults of its type set or turn off. The defaults may be nil.
func OptionsLeftToTask(t *Template, defaults *job.Defaults) OptionSet {
	hasOwnOrder := t.IsOrdered() && t.OmittedFields&FieldOrdering == 0 // otherwise, a key is one that was saved for the type
	left := UnsetOptions(t, defaults) |
		bitIf(!hasOwnOrder && !DefaultsAreOrdered(defaults), OptionOrdering) |
		bitIf(!t.Deduplicates(), DeduplicationOptions) |
		bitIf(t.Delay == 0 && t.RunAt == 0, OptionDelay)
	for _, name := range t.Without {
		left &^= OptionNamed(name)
	}
	return left
}

// OptionsFromType returns the options that a job takes from the defaults of its type, which may be nil.
func OptionsFromType(t *Template, defaults *job.Defaults) OptionSet {
	return OptionSet(t.OmittedFields&fieldsWithDefault(defaults)) |
		bitIf(DefaultsAreOrdered(defaults) && inheritsOrdering(&t.Spec, t.OmittedFields), OptionOrdering) |
		bitIf(inheritsResources(&t.Spec, defaults), OptionResources)
}

// DeclarationKey returns the key of the declaration that applies to t, which is that of the queue that its job
// would otherwise enter. The defaults of its type may be nil.
func (t *Template) DeclarationKey(namespace string, defaults *job.Defaults) Key {
	queue := cmp.Or(t.Queue, job.DefaultQueue)
	if OptionsFromType(t, defaults)&OptionQueue != 0 {
		queue = defaults.Queue
	}
	return DeclarationKey(namespace, t.Type, queue)
}

// WithTask returns t with the options that it takes from its task. The defaults of its type, which may be nil,
// take precedence, even if they have changed since t was admitted. The result must not be modified.
func (t *Template) WithTask(defaults *job.Defaults) *Template {
	if t.Task == nil {
		return t
	}

	merged := new(*t)
	merged.Task = nil
	merged.IgnoredOptions = t.Task.Ignored
	merged.FromTask = t.Task.Taken.Options() &^ OptionsFromType(t, defaults) &^ OptionResources
	if merged.FromTask != 0 {
		merged.CopyOptions(&t.Task.Taken.Values, merged.FromTask)
	}
	if added := resourcesNotIn(t.Task.Taken.ResourcesLeftBy(defaults), t.Resources); len(added) > 0 {
		merged.FromTask |= OptionResources
		merged.Resources = MergeResources(added, t.Resources)
	}
	return merged
}

// DuplicateSpec returns the spec with which to look for a duplicate of the job that t creates.
func (t *Template) DuplicateSpec() *Spec {
	spec := t.WithTask(nil).Spec
	spec.Unset = t.OptionsLeftToAgent(nil)
	return &spec
}

// OptionsLeftToAgent returns the Spec.Unset of the job that t creates. The defaults may be nil.
func (t *Template) OptionsLeftToAgent(defaults *job.Defaults) OptionSet {
	unset := UnsetOptions(t, defaults)
	if t.Task == nil {
		return unset
	}
	early := t.Task.Early &^ OptionsFromType(t, defaults)
	return unset&^t.Task.Taken.Options()&^t.Task.Ignored | early
}

// ScopeOfJob returns the Spec.DisplacementScope of the job that t creates, given that of its creator.
func (t *Template) ScopeOfJob(creatorScope string, spec *Spec) string {
	if spec.FromTask&OptionConcurrency == 0 || !t.Task.Taken.NarrowsDisplacement {
		return creatorScope
	}
	return NarrowDisplacementScope(creatorScope, spec)
}

// NarrowDisplacementScope limits a Spec.DisplacementScope to the jobs with the queue and type of spec.
func NarrowDisplacementScope(scope string, spec *Spec) string {
	return scope + " " + QueueAndType(spec.Queue, spec.Type) // no identity has a space in its name
}

// sharesTaskOptions reports whether the two specs differ in some options only through their task: both have left
// all of them to it, and at least one has taken any.
func (s *Spec) sharesTaskOptions(other *Spec, options OptionSet) bool {
	leftByBoth := (s.FromTask | s.Unset) & (other.FromTask | other.Unset)
	return leftByBoth&options == options && (s.FromTask|other.FromTask)&options != 0
}

// WithLimitsOf returns s with those limits of an existing job that both have left to their task, if s repeats that
// job's payload. The task's declaration may have changed between the two submissions. Resources are not among
// those limits, because a spec does not record which of them are its own.
func (s *Spec) WithLimitsOf(existing *Spec) *Spec {
	const limits = OptionSet(FieldConcurrency | FieldRate | FieldFairness | FieldRequires | FieldPlacement)
	shared := limits & (s.FromTask | s.Unset) & (existing.FromTask | existing.Unset)
	samePayload := bytes.Equal(s.Payload, existing.Payload) && bytes.Equal(s.PayloadBytes, existing.PayloadBytes)
	if !s.sharesTaskOptions(existing, shared) || !samePayload {
		return s
	}

	merged := Template{Spec: *s}
	merged.CopyOptions(&Template{Spec: *existing}, shared)
	merged.FromTask = s.FromTask&^shared | existing.FromTask&shared
	merged.Unset = s.Unset&^shared | existing.Unset&shared
	if shared&OptionConcurrency != 0 {
		merged.DisplacementScope = existing.DisplacementScope
	}
	for _, expression := range existing.KeyExpressions {
		if !slices.Contains(merged.KeyExpressions, expression) {
			merged.KeyExpressions = append(slices.Clip(merged.KeyExpressions), expression)
		}
	}
	return &merged.Spec
}
