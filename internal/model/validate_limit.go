package model

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// ValidateLimitKey returns a description of why s is not a valid limit key, or "" if it is valid. A
// key can be almost any printable text, but must be usable in a URL path.
func ValidateLimitKey(s string) string {
	switch {
	case s == "":
		return "is required"
	case len(s) > job.MaxLimitKeyBytes:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), job.MaxLimitKeyBytes)
	case s == "." || s == "..", !utf8.ValidString(s), !isPrintable(s):
		return "must be printable text other than \".\" or \"..\""
	case strings.ContainsRune(s, '*'):
		return "must not contain *, which is reserved as a wildcard for declared limits"
	}
	return ""
}

// ValidateLimit returns the validation errors of a declared limit.
func ValidateLimit(l *Limit) []job.FieldError {
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if prefix, pattern := l.PatternPrefix(); !pattern || prefix != "" {
		if problem := ValidateLimitKey(prefix); problem != "" {
			bad("/key", "%s", problem)
		}
	}
	if len(l.Description) > job.MaxDescriptionBytes {
		bad("/description", "is %d bytes long; the limit is %d", len(l.Description), job.MaxDescriptionBytes)
	}
	if l.Concurrency < 0 || l.Concurrency > job.MaxLimitUnits {
		bad("/concurrency", "is %d; it must be 1 to %d", l.Concurrency, job.MaxLimitUnits)
	}
	if l.Weight < 0 || l.Weight > job.MaxFairnessWeight {
		bad("/weight", "is %d; it must be 1 to %d", l.Weight, job.MaxFairnessWeight)
	}
	if l.Rate != nil {
		errs = append(errs, validateRateLimit(*l.Rate, "/rate")...)
	}
	return errs
}

func validateRateLimit(l job.RateLimit, at string) (errs []job.FieldError) {
	bad := func(field, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: at + field, Detail: fmt.Sprintf(format, args...)})
	}
	switch {
	case l.N < 1 || l.N > job.MaxLimitUnits:
		bad("/n", "is %d; it must be 1 to %d", l.N, job.MaxLimitUnits)
	case l.Per < job.Millisecond || l.Per > job.MaxDuration:
		bad("/per", "must be a duration from 1ms to 100 years")
	case int64(l.N) > int64(l.Per)*job.MaxRatePerSecond/int64(job.Second):
		bad("/n", "is %d every %s; the limit is %d per second", l.N, l.Per, job.MaxRatePerSecond)
	}
	if l.Burst < 0 || l.Burst > job.MaxLimitUnits {
		bad("/burst", "is %d; it must be 1 to %d", l.Burst, job.MaxLimitUnits)
	}
	return errs
}

// validateLimitKeys returns the validation errors of a job's concurrency, rate and fairness keys.
func validateLimitKeys(s *Spec) []job.FieldError {
	if len(s.Concurrency) == 0 && len(s.Rate) == 0 && s.FairnessKey == "" {
		return nil
	}
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	keys := func(field string, n int, key func(int) (key, from string, units int, full job.WhenFull), maxWhenFull job.WhenFull) {
		if n > job.MaxLimitKeysPerJob {
			bad("/"+field, "has %d entries; the limit is %d", n, job.MaxLimitKeysPerJob)
			return
		}
		seen := make(map[string]bool, n)
		for i := range n {
			k, from, units, full := key(i)
			at := fmt.Sprintf("/%s/%d", field, i)
			if len(from) > job.MaxKeyExpressionBytes {
				bad(at+"/key_from", "is %d bytes long; the limit is %d", len(from), job.MaxKeyExpressionBytes)
			}
			if problem := ValidateLimitKey(k); problem != "" && (k != "" || from == "") {
				bad(at+"/key", "%s", problem)
			}
			if seen[k] {
				bad(at+"/key", "is listed twice")
			}
			seen[k] = k != ""
			if units < 0 || units > job.MaxLimitUnits {
				bad(at+"/units", "is %d; it must be 1 to %d", units, job.MaxLimitUnits)
			}
			if full > maxWhenFull {
				bad(at+"/when_full", "cannot be %s for this kind of limit", full)
			}
		}
	}
	keys("concurrency", len(s.Concurrency), func(i int) (string, string, int, job.WhenFull) {
		c := &s.Concurrency[i]
		if c.Limit < 0 || c.Limit > job.MaxLimitUnits {
			bad(fmt.Sprintf("/concurrency/%d/limit", i), "is %d; it must be 1 to %d", c.Limit, job.MaxLimitUnits)
		}
		return c.Key, c.KeyFrom, c.Units, c.WhenFull
	}, job.KeepNewest)
	keys("rate", len(s.Rate), func(i int) (string, string, int, job.WhenFull) {
		r := &s.Rate[i]
		if r.N != 0 || r.Per != 0 || r.Burst != 0 {
			errs = append(errs, validateRateLimit(r.Limit(), fmt.Sprintf("/rate/%d", i))...)
		}
		return r.Key, r.KeyFrom, r.Units, r.WhenFull
	}, job.DropWhenFull)
	if s.FairnessKey != "" {
		if problem := ValidateLimitKey(s.FairnessKey); problem != "" {
			bad("/fairness_key", "%s", problem)
		}
	}
	return errs
}
