package flagtypes

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// cutTrailingOptions parses the options at the end of s and returns the text before them. For
// "db=5,units=2", it parses "units=2" and returns "db=5". The second argument maps each option name
// to a pointer to the variable that receives the option's value.
//
// Parsing works backward because s starts with a limit key, which may itself contain commas.
func cutTrailingOptions(s string, targets map[string]any) (rest string, err error) {
	seen := map[string]string{}
	for {
		i := strings.LastIndexByte(s, ',')
		name, value, _ := strings.Cut(s[i+1:], "=")
		target := targets[name]
		if i < 0 || target == nil {
			return s, nil
		}

		if later, ok := seen[name]; ok && later != value {
			return "", fmt.Errorf("%s: %w", name, conflictingValuesError(value, later))
		}
		seen[name] = value

		if err := parseField(reflect.ValueOf(target).Elem(), value); err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}
		if n, ok := target.(*int); ok && *n < 1 {
			return "", fmt.Errorf("%s is %d; it must be positive", name, *n)
		}
		s = s[:i]
	}
}

// cutLimitKey splits KEY=REST and validates the key. It splits at the last "=", because a key may
// contain that character.
func cutLimitKey(s string) (key, rest string, err error) {
	key, rest, _ = strings.CutLast(s, "=")

	// For "a=1,b=2", the key would be "a=1,b". That is more likely to be a mistake than a key.
	if first, more, _ := strings.Cut(key, ","); strings.Contains(first, "=") && more != "" {
		return "", "", fmt.Errorf("%.60q contains more than one limit or an unknown option; repeat the flag for each limit", s)
	}
	if problem := model.ValidateLimitKey(key); problem != "" {
		return "", "", fmt.Errorf("invalid limit %.60q: the key %s", s, problem)
	}
	return key, rest, nil
}

// bareLimitPattern matches a number or a rate, such as 5, 1/1m or 10/min. It detects that the user
// wrote only the limit and forgot the key, as in "5" instead of "db=5". Without this check, "5"
// would be accepted as the name of a key, and the intended limit would not apply to the job.
var bareLimitPattern = regexp.MustCompile(`^-?\d+(\.\d+)?(/([\d.]*(ms|s|m|h|d|sec|second|min|minute|hour|day)s?|\d+)+)?$`)

// Concurrency returns a flag value that appends one concurrency limit to *list each time the flag
// is given. The syntax is KEY[=N][,units=N][,when_full=POLICY].
func Concurrency(list *[]job.Concurrency) pflag.Value {
	return repeatable{parser{"KEY=N", func(s string) error {
		var limit job.Concurrency
		s, err := cutTrailingOptions(s, map[string]any{"units": &limit.Units, "when_full": &limit.WhenFull})
		if err != nil {
			return err
		}
		limitText := ""
		limit.Key, limitText, err = cutLimitKey(s)
		if err != nil {
			return err
		}

		if limitText == "" && bareLimitPattern.MatchString(limit.Key) {
			return fmt.Errorf("%.60q has no limit key; use KEY=N, such as api=5", s)
		}
		if limitText != "" {
			limit.Limit, err = strconv.Atoi(limitText)
			if err != nil || limit.Limit < 1 {
				return fmt.Errorf("invalid concurrency limit %.60q; use KEY=N with a positive integer, such as tenant:acme=10", s)
			}
		}

		*list = append(*list, limit)
		return nil
	}}}
}

// parseRate parses a rate of the form N/DURATION.
func parseRate(s string) (limit job.RateLimit, err error) {
	invalid := fmt.Errorf("invalid rate %.40q; use N/DURATION, such as 100/1m", s)
	count, per, ok := strings.Cut(s, "/")
	limit.N, err = strconv.Atoi(count)
	if err != nil || !ok || limit.N < 1 {
		return limit, invalid
	}

	if per != "" && (per[0] < '0' || per[0] > '9') {
		per = "1" + per // accept 100/m as well as 100/1m
	}
	limit.Per, err = job.ParseDuration(per)
	if err != nil || limit.Per < 1 {
		return limit, invalid
	}
	return limit, nil
}

// JobRates returns a flag value that appends one rate limit to *list each time the flag is given. The
// syntax is KEY[=N/DURATION][,burst=N][,units=N][,when_full=POLICY].
func JobRates(list *[]job.Rate) pflag.Value {
	return repeatable{parser{"KEY=N/DURATION", func(s string) error {
		var rate job.Rate
		s, err := cutTrailingOptions(s, map[string]any{"burst": &rate.Burst, "units": &rate.Units, "when_full": &rate.WhenFull})
		if err != nil {
			return err
		}
		rateText := ""
		rate.Key, rateText, err = cutLimitKey(s)
		if err != nil {
			return err
		}

		if rateText == "" && bareLimitPattern.MatchString(rate.Key) {
			return fmt.Errorf("%.60q has no limit key; use KEY=N/DURATION, such as api=100/1m", s)
		}
		if rateText != "" {
			limit, err := parseRate(rateText)
			if err != nil {
				return err
			}
			rate.N, rate.Per = limit.N, limit.Per
		}

		*list = append(*list, rate)
		return nil
	}}}
}

// noLimitKeyword is the flag value that clears one field of a declared limit. For example, passing
// "none" as the rate removes the declared rate. The rate that each job specifies then applies
// again.
const noLimitKeyword = "none"

// DeclaredRate returns a flag value for the rate of a declared limit. It accepts N/DURATION[,burst=N]
// or "none".
func DeclaredRate(target **job.RateLimit) pflag.Value {
	return parser{"N/DURATION", func(s string) error {
		if s == noLimitKeyword {
			*target = new(job.RateLimit)
			return nil
		}

		var burst int
		s, err := cutTrailingOptions(s, map[string]any{"burst": &burst})
		if err != nil {
			return err
		}

		limit, err := parseRate(s)
		limit.Burst = burst
		*target = &limit
		return err
	}}
}

// PositiveIntOrNone returns a flag value that accepts an integer from 1 to maximum, or "none",
// which is stored as 0.
func PositiveIntOrNone(target **int, maximum int) pflag.Value {
	return parser{"N", func(s string) error {
		if s == noLimitKeyword {
			*target = new(int)
			return nil
		}
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 || n > maximum {
			return fmt.Errorf("invalid value %.40q; use an integer from 1 to %d, or none", s, maximum)
		}
		*target = &n
		return nil
	}}
}
