package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// ValidateLimitKey returns a description of why s is not a valid limit key for a job, or "" if it is
// valid. A key can be almost any printable text, but must be usable in a URL path.
func ValidateLimitKey(s string) string {
	switch {
	case s == "":
		return "is required"
	case len(s) > job.MaxLimitKeyBytes:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), job.MaxLimitKeyBytes)
	case s == "." || s == "..", !utf8.ValidString(s), !textutil.IsPrintable(s):
		return "must be printable text other than \".\" or \"..\""
	case strings.ContainsRune(s, '*'):
		return "must not contain *, which is reserved as a wildcard for declared limits"
	case strings.HasPrefix(s, queueLimitPrefix):
		return "must not start with queue:, which is reserved for the limits of whole queues"
	}
	return ""
}

// ValidateLimit returns the validation errors of a declared limit.
func ValidateLimit(l *Limit) []job.FieldError {
	var errs fieldErrors
	errs.report("/key", validateDeclaredKey(l))
	errs.checkLength("/description", l.Description, job.MaxDescriptionBytes)
	errs.checkOptional("/concurrency", l.Concurrency, job.MaxLimitUnits)
	errs.checkOptional("/weight", l.Weight, job.MaxFairnessWeight)
	if l.Rate != nil {
		errs.addAll("/rate", validateRateLimit(*l.Rate))
	}
	return errs
}

// validateDeclaredKey returns a description of why the limit's key is invalid, or "". Unlike the key in a
// job, a declared key may be a pattern, and may refer to queues.
func validateDeclaredKey(l *Limit) string {
	if l.Key == "*" {
		return ""
	}
	prefix, isPattern := l.PatternPrefix()
	queue, isQueue := QueueOfLimitKey(prefix)
	if !isQueue {
		return ValidateLimitKey(prefix)
	}

	if isPattern {
		// The start of a name, such as "", need not be valid by itself, so check a name that the pattern matches.
		queue += "x"
	}

	if problem := job.ValidateName(queue); problem != "" {
		return "must have a queue's name after queue:, but the name " + problem
	}
	return ""
}

func validateRateLimit(rate job.RateLimit) (errs fieldErrors) {
	maxPerPeriod := int64(rate.Per) * job.MaxRatePerSecond / int64(job.Second)
	switch {
	case rate.N < 1 || rate.N > job.MaxLimitUnits:
		errs.add("/n", "is %d; it must be 1 to %d", rate.N, job.MaxLimitUnits)
	case rate.Per < job.Millisecond || rate.Per > job.MaxDuration:
		errs.add("/per", "must be a duration from 1ms to 100 years")
	case int64(rate.N) > maxPerPeriod:
		errs.add("/n", "is %d every %s; the limit is %d per second", rate.N, rate.Per, job.MaxRatePerSecond)
	}
	errs.checkOptional("/burst", rate.Burst, job.MaxLimitUnits)
	return errs
}

// validateLimitKeys returns the validation errors of a job's concurrency, rate and fairness keys.
func validateLimitKeys(s *Spec) []job.FieldError {
	var errs fieldErrors
	if errs.checkEntries("/concurrency", len(s.Concurrency), job.MaxLimitKeysPerJob) {
		for i, limit := range s.Concurrency {
			repeated := slices.ContainsFunc(s.Concurrency[:i], func(x job.Concurrency) bool { return x.Key == limit.Key })
			problems := validateKeyUse(limit.Key, limit.KeyFrom, repeated, limit.Units, limit.WhenFull, job.KeepNewest)
			problems.checkOptional("/limit", limit.Limit, job.MaxLimitUnits)
			errs.addAll("/concurrency/"+strconv.Itoa(i), problems)
		}
	}

	if errs.checkEntries("/rate", len(s.Rate), job.MaxLimitKeysPerJob) {
		for i, rate := range s.Rate {
			repeated := slices.ContainsFunc(s.Rate[:i], func(x job.Rate) bool { return x.Key == rate.Key })
			problems := validateKeyUse(rate.Key, rate.KeyFrom, repeated, rate.Units, rate.WhenFull, job.DropWhenFull)
			if rate.Limit() != (job.RateLimit{}) {
				problems = append(validateRateLimit(rate.Limit()), problems...)
			}
			errs.addAll("/rate/"+strconv.Itoa(i), problems)
		}
	}

	if s.FairnessKey != "" {
		errs.report("/fairness_key", ValidateLimitKey(s.FairnessKey))
	}
	return errs
}

// validateKeyUse checks the fields that a job's concurrency and rate entries have in common. repeated is set
// if an earlier entry has the same key. maxWhenFull is the last of the policies that this kind of limit allows.
func validateKeyUse(key, keyFrom string, repeated bool, units int, whenFull, maxWhenFull job.WhenFull) (errs fieldErrors) {
	errs.checkLength("/key_from", keyFrom, job.MaxKeyExpressionBytes)
	isKeyComputedLater := key == "" && keyFrom != ""
	if !isKeyComputedLater {
		errs.report("/key", ValidateLimitKey(key))
	}
	if repeated && key != "" {
		errs.add("/key", "is listed twice")
	}
	errs.checkOptional("/units", units, job.MaxLimitUnits)
	if whenFull > maxWhenFull {
		errs.add("/when_full", "cannot be %s for this kind of limit", whenFull)
	}
	return errs
}
