package job

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// ValidateLimitKey says in a clause what is wrong with the key of a limit; "" means nothing.
// Keys are any printable text, and stand in URLs.
func ValidateLimitKey(s string) string {
	switch {
	case s == "":
		return "is required"
	case len(s) > MaxLimitKey:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), MaxLimitKey)
	case s == "." || s == "..", !utf8.ValidString(s), !isPrintable(s):
		return "must be printable text, and neither . nor .."
	case strings.ContainsRune(s, '*'):
		return "has a *, which stands for any text in the keys of declared limits"
	}
	return ""
}

// ValidateLimit returns the validation errors of a declared limit.
func ValidateLimit(l *Limit) []FieldError {
	var errs []FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if prefix, pattern := l.Pattern(); !pattern || prefix != "" {
		if wrong := ValidateLimitKey(prefix); wrong != "" {
			bad("/key", "%s", wrong)
		}
	}
	if len(l.Description) > MaxDescription {
		bad("/description", "is %d bytes long; the limit is %d", len(l.Description), MaxDescription)
	}
	if l.Concurrency < 0 || l.Concurrency > MaxUnits {
		bad("/concurrency", "is %d; it must be 1 to %d", l.Concurrency, MaxUnits)
	}
	if l.Weight < 0 || l.Weight > MaxWeight {
		bad("/weight", "is %d; it must be 1 to %d", l.Weight, MaxWeight)
	}
	if l.Rate != nil {
		errs = append(errs, validateRateLimit(*l.Rate, "/rate")...)
	}
	return errs
}

func validateRateLimit(p RateLimit, at string) (errs []FieldError) {
	bad := func(field, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: at + field, Detail: fmt.Sprintf(format, args...)})
	}
	switch {
	case p.N < 1 || p.N > MaxUnits:
		bad("/n", "is %d; it must be 1 to %d", p.N, MaxUnits)
	case p.Per < Millisecond || p.Per > MaxDuration:
		bad("/per", "must be a duration from 1ms to a hundred years")
	case int64(p.N) > int64(p.Per)*MaxRatePerSecond/int64(Second):
		bad("/n", "is %d every %s; the limit is %d a second", p.N, p.Per, MaxRatePerSecond)
	}
	if p.Burst < 0 || p.Burst > MaxUnits {
		bad("/burst", "is %d; it must be 1 to %d", p.Burst, MaxUnits)
	}
	return errs
}

// validateLimitKeys returns the validation errors of a job's concurrency, rate and fairness keys.
func validateLimitKeys(s *Spec) []FieldError {
	if len(s.Concurrency) == 0 && len(s.Rate) == 0 && s.FairnessKey == "" {
		return nil
	}
	var errs []FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	keys := func(field string, n int, key func(int) (key, from string, units int, full WhenFull), most WhenFull) {
		if n > MaxLimitKeysPerJob {
			bad("/"+field, "has %d entries; the limit is %d", n, MaxLimitKeysPerJob)
			return
		}
		seen := make(map[string]bool, n)
		for i := range n {
			k, from, units, full := key(i)
			at := fmt.Sprintf("/%s/%d", field, i)
			if len(from) > MaxKeyFrom {
				bad(at+"/key_from", "is %d bytes long; the limit is %d", len(from), MaxKeyFrom)
			}
			if wrong := ValidateLimitKey(k); wrong != "" && (k != "" || from == "") {
				bad(at+"/key", "%s", wrong)
			}
			if seen[k] {
				bad(at+"/key", "is there twice")
			}
			seen[k] = k != ""
			if units < 0 || units > MaxUnits {
				bad(at+"/units", "is %d; it must be 1 to %d", units, MaxUnits)
			}
			if full > most {
				bad(at+"/when_full", "can't be %s here", full)
			}
		}
	}
	keys("concurrency", len(s.Concurrency), func(i int) (string, string, int, WhenFull) {
		c := &s.Concurrency[i]
		if c.Limit < 0 || c.Limit > MaxUnits {
			bad(fmt.Sprintf("/concurrency/%d/limit", i), "is %d; it must be 1 to %d", c.Limit, MaxUnits)
		}
		return c.Key, c.KeyFrom, c.Units, c.WhenFull
	}, KeepNewest)
	keys("rate", len(s.Rate), func(i int) (string, string, int, WhenFull) {
		r := &s.Rate[i]
		if r.N != 0 || r.Per != 0 || r.Burst != 0 {
			errs = append(errs, validateRateLimit(r.Limit(), fmt.Sprintf("/rate/%d", i))...)
		}
		return r.Key, r.KeyFrom, r.Units, r.WhenFull
	}, DropWhenFull)
	if s.FairnessKey != "" {
		if wrong := ValidateLimitKey(s.FairnessKey); wrong != "" {
			bad("/fairness_key", "%s", wrong)
		}
	}
	return errs
}
