package model

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

// ValidateLimitKey says in a clause what is wrong with the key of a limit; "" means nothing.
// Keys are any printable text, and stand in URLs.
func ValidateLimitKey(s string) string {
	switch {
	case s == "":
		return "is required"
	case len(s) > job.MaxLimitKey:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), job.MaxLimitKey)
	case s == "." || s == "..", !utf8.ValidString(s), !isPrintable(s):
		return "must be printable text, and neither . nor .."
	case strings.ContainsRune(s, '*'):
		return "has a *, which stands for any text in the keys of declared limits"
	}
	return ""
}

// ValidateLimit returns the validation errors of a declared limit.
func ValidateLimit(l *job.Limit) []job.FieldError {
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if prefix, pattern := l.Pattern(); !pattern || prefix != "" {
		if wrong := ValidateLimitKey(prefix); wrong != "" {
			bad("/key", "%s", wrong)
		}
	}
	if len(l.Description) > job.MaxDescription {
		bad("/description", "is %d bytes long; the limit is %d", len(l.Description), job.MaxDescription)
	}
	if l.Concurrency < 0 || l.Concurrency > job.MaxUnits {
		bad("/concurrency", "is %d; it must be 1 to %d", l.Concurrency, job.MaxUnits)
	}
	if l.Weight < 0 || l.Weight > job.MaxWeight {
		bad("/weight", "is %d; it must be 1 to %d", l.Weight, job.MaxWeight)
	}
	if l.Rate != nil {
		errs = append(errs, validateRateLimit(*l.Rate, "/rate")...)
	}
	return errs
}

func validateRateLimit(p job.RateLimit, at string) (errs []job.FieldError) {
	bad := func(field, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: at + field, Detail: fmt.Sprintf(format, args...)})
	}
	switch {
	case p.N < 1 || p.N > job.MaxUnits:
		bad("/n", "is %d; it must be 1 to %d", p.N, job.MaxUnits)
	case p.Per < job.Millisecond || p.Per > job.MaxDuration:
		bad("/per", "must be a duration from 1ms to a hundred years")
	case int64(p.N) > int64(p.Per)*job.MaxRatePerSecond/int64(job.Second):
		bad("/n", "is %d every %s; the limit is %d a second", p.N, p.Per, job.MaxRatePerSecond)
	}
	if p.Burst < 0 || p.Burst > job.MaxUnits {
		bad("/burst", "is %d; it must be 1 to %d", p.Burst, job.MaxUnits)
	}
	return errs
}

// validateLimitKeys returns the validation errors of a job's concurrency, rate and fairness keys.
func validateLimitKeys(s *job.Spec) []job.FieldError {
	if len(s.Concurrency) == 0 && len(s.Rate) == 0 && s.FairnessKey == "" {
		return nil
	}
	var errs []job.FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	keys := func(field string, n int, key func(int) (key, from string, units int, full job.WhenFull), most job.WhenFull) {
		if n > job.MaxLimitKeysPerJob {
			bad("/"+field, "has %d entries; the limit is %d", n, job.MaxLimitKeysPerJob)
			return
		}
		seen := make(map[string]bool, n)
		for i := range n {
			k, from, units, full := key(i)
			at := fmt.Sprintf("/%s/%d", field, i)
			if len(from) > job.MaxKeyFrom {
				bad(at+"/key_from", "is %d bytes long; the limit is %d", len(from), job.MaxKeyFrom)
			}
			if wrong := ValidateLimitKey(k); wrong != "" && (k != "" || from == "") {
				bad(at+"/key", "%s", wrong)
			}
			if seen[k] {
				bad(at+"/key", "is there twice")
			}
			seen[k] = k != ""
			if units < 0 || units > job.MaxUnits {
				bad(at+"/units", "is %d; it must be 1 to %d", units, job.MaxUnits)
			}
			if full > most {
				bad(at+"/when_full", "can't be %s here", full)
			}
		}
	}
	keys("concurrency", len(s.Concurrency), func(i int) (string, string, int, job.WhenFull) {
		c := &s.Concurrency[i]
		if c.Limit < 0 || c.Limit > job.MaxUnits {
			bad(fmt.Sprintf("/concurrency/%d/limit", i), "is %d; it must be 1 to %d", c.Limit, job.MaxUnits)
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
		if wrong := ValidateLimitKey(s.FairnessKey); wrong != "" {
			bad("/fairness_key", "%s", wrong)
		}
	}
	return errs
}
