package access

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// DefaultsFunc returns the defaults of a job type, or nil if it has none.
type DefaultsFunc func(namespace, jobType string) *job.Defaults

// CheckJobOfType is like CheckJob, and also requires the Operate permission if the job overrides its
// type's default queue, selector, limits or fairness key. A job may add limits to the default ones.
//
// The same rules apply to the job's failure handler. The argument fairnessFrom is the job's
// unevaluated fairness key expression, if it has one.
func (p Principal) CheckJobOfType(namespace string, s *model.Spec, fairnessFrom string, defaultsOf DefaultsFunc) *job.Error {
	if err := p.checkJobWithDefaults(namespace, s, fairnessFrom, defaultsOf(namespace, s.Type)); err != nil {
		return err
	}
	return p.CheckFailureHandler(namespace, s, defaultsOf)
}

// checkJobWithDefaults is CheckJobOfType without the failure handler. The defaults d may be nil.
func (p Principal) checkJobWithDefaults(namespace string, s *model.Spec, fairnessFrom string, d *job.Defaults) *job.Error {
	err := p.CheckJob(namespace, s)
	if d == nil {
		return err
	}
	t := JobTarget(namespace, s)
	if err != nil {
		if s.Queue == d.Queue && !p.Can(View, t) { // the principal may not learn the type's defaults
			return p.DeniedFor(Submit, fact.DefaultQueueOf.Text(Target{Namespace: namespace, Type: s.Type}.fact()))
		}
		return err
	}
	if p.Can(Operate, t) {
		return nil
	}
	if field := overriddenDefault(s, fairnessFrom, d); field != "" {
		return p.word(fact.DefaultOverridden.Wrap(p.denial(Operate, t), field))
	}
	return nil
}

// CheckFailureHandler returns an error unless the principal may submit the failure handler of s, if any.
func (p Principal) CheckFailureHandler(namespace string, s *model.Spec, defaultsOf DefaultsFunc) *job.Error {
	if s.OnFailure == "" || job.IsPrivilegedType(s.OnFailure) { // validation rejects the latter for everyone
		return nil
	}

	d := defaultsOf(namespace, s.OnFailure)
	handler := model.Spec{Type: s.OnFailure, Queue: s.Queue}
	model.ApplyDefaults(d, &handler, ^model.FieldOnFailure)
	return p.checkJobWithDefaults(namespace, &handler, cmp.Or(d, new(job.Defaults)).FairnessKeyFrom, d)
}

// overriddenDefault returns the name of the first protected default that s does not follow, or "".
func overriddenDefault(s *model.Spec, fairnessFrom string, d *job.Defaults) string {
	lacksConcurrency := func(want job.Concurrency) bool {
		return !slices.ContainsFunc(s.Concurrency, func(c job.Concurrency) bool { return followsConcurrency(s, c, want) })
	}
	lacksRate := func(want job.Rate) bool {
		return !slices.ContainsFunc(s.Rate, func(r job.Rate) bool {
			keyed := followsKey(s, r.Key, r.KeyFrom, want.Key, want.KeyFrom)
			r.Key, r.KeyFrom = want.Key, want.KeyFrom
			return keyed && r == want
		})
	}
	switch {
	case d.Queue != "" && s.Queue != d.Queue:
		return "queue"
	case d.Requires != "" && s.Requires != d.Requires:
		return "requires"
	case slices.ContainsFunc(d.Concurrency, lacksConcurrency):
		return "concurrency"
	case slices.ContainsFunc(d.Rate, lacksRate):
		return "rate"
	case d.FairnessKey+d.FairnessKeyFrom != "" && !followsKey(s, s.FairnessKey, fairnessFrom, d.FairnessKey, d.FairnessKeyFrom):
		return "fairness_key"
	}
	return ""
}

func followsConcurrency(s *model.Spec, c, want job.Concurrency) bool {
	keyed := followsKey(s, c.Key, c.KeyFrom, want.Key, want.KeyFrom)
	c.Key, c.KeyFrom = want.Key, want.KeyFrom
	return keyed && c == want
}

// followsKey reports whether one of the keys of s, or the expression that computes it, equals a
// default. A stored job keeps its expressions in KeyExpressions instead of next to the keys.
func followsKey(s *model.Spec, key, from, wantKey, wantFrom string) bool {
	if wantFrom == "" {
		return from == "" && key == wantKey
	}
	return from == wantFrom || from == "" && slices.Contains(s.KeyExpressions, wantFrom)
}

// DisplacementScope returns the value for Spec.DisplacementScope of a job that the principal submits.
// Call it before the job's key expressions are evaluated. The defaults d may be nil.
//
// A limit key can be shared by any jobs in a namespace. A job may therefore displace the jobs of other
// identities only if its submitter operates the whole namespace, or if its type defines the policy.
func (p Principal) DisplacementScope(namespace string, s *model.Spec, d *job.Defaults) string {
	for _, c := range s.Concurrency {
		if c.WhenFull != job.CancelOldest && c.WhenFull != job.KeepNewest {
			continue
		}
		fromType := d != nil && slices.ContainsFunc(d.Concurrency, func(want job.Concurrency) bool { return followsConcurrency(s, c, want) })
		if !fromType && !p.Can(Operate, Target{Namespace: namespace}) {
			return p.Name
		}
	}
	return ""
}

// CheckTypeDefaults returns an error unless the principal, who operates a job type, may change its
// defaults from old to next. Either may be nil. Changing the limits, the queue or the selector needs
// the Operate permission for the whole namespace.
func (p Principal) CheckTypeDefaults(namespace, jobType string, old, next *job.Defaults) *job.Error {
	old, next = cmp.Or(old, new(job.Defaults)), cmp.Or(next, new(job.Defaults))
	if err := p.Check(Operate, Target{Namespace: namespace, Type: jobType, Queue: next.Queue}); err != nil {
		return err
	}
	if next.OnFailure != "" && next.OnFailure != old.OnFailure { // the handlers would run as the type's submitters
		if err := p.Check(Submit, Target{Namespace: namespace, Type: next.OnFailure}); err != nil {
			return err
		}
	}

	whole := Target{Namespace: namespace}
	if p.Can(Operate, whole) {
		return nil
	}
	if old.Queue != next.Queue || old.Requires != next.Requires {
		return p.word(fact.RoutingDefaultsDenied.Wrap(p.denial(Operate, whole)))
	}
	sameLimits := slices.Equal(old.Concurrency, next.Concurrency) && slices.Equal(old.Rate, next.Rate)
	sameFairness := old.FairnessKey == next.FairnessKey && old.FairnessKeyFrom == next.FairnessKeyFrom
	if !sameLimits || !sameFairness {
		return p.word(fact.LimitDefaultsDenied.Wrap(p.denial(Operate, whole)))
	}
	return nil
}
