package crondialect

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/cron"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// reading is one meaning of an expression, in Orrery's syntax.
type reading struct {
	// condition tells readings apart, as in "if 1 is Sunday".
	condition string
	// expressions is empty if Orrery has no equivalent.
	expressions []string
	// settings describes the other fields that the schedule needs.
	settings []string
}

// Check returns the reason to reject an expression, with Orrery's equivalent for each of its meanings.
// It returns "" for an expression that is valid and unambiguous. It also returns "" for one that is
// invalid even in translation, which the cron package explains better.
func Check(expression string) string {
	if len(expression) > cron.MaxExpressionBytes {
		return ""
	}

	dialect, readings := read(textutil.SingleLine(expression))
	var advice []string
	for _, r := range readings {
		if slices.ContainsFunc(r.expressions, func(e string) bool { return canonical(e) == "" }) {
			return ""
		}
		advice = append(advice, r.String())
	}

	switch {
	case len(readings) > 1:
		return "schedulers disagree about this expression; " + strings.Join(advice, "; ")
	case len(readings) == 1 && dialect != "":
		return fmt.Sprintf("this is %s syntax; %s", dialect, advice[0])
	}
	return ""
}

// read returns an expression's meanings. It names the dialect only if Orrery lacks the syntax.
func read(text string) (dialect string, readings []reading) {
	if readings := readAWS(text); readings != nil {
		return "AWS EventBridge", readings
	}
	if readings := readCelery(text); readings != nil {
		return "Celery", readings
	}
	if readings := readSystemd(text); readings != nil {
		return "systemd OnCalendar", readings
	}

	words := strings.Fields(text)
	switch len(words) {
	case 5, 6:
		return "", splitFields(words).readings()
	case 7:
		return "Quartz", readWithYear(words)
	}
	return "", nil
}

func (r reading) String() string {
	quoted := sliceutil.Map(r.expressions, strconv.Quote)

	text := "use " + strings.Join(quoted, " together with ")
	switch {
	case len(quoted) == 0:
		text = "there is no equivalent"
	case len(r.settings) > 0:
		text += " and set " + strings.Join(r.settings, ", and ")
	}

	if r.condition != "" {
		return r.condition + ", " + text
	}
	return text
}

// canonical returns the canonical form of an expression, or "" if the expression is invalid.
func canonical(expression string) string {
	rule, err := cron.New(cron.Config{Expressions: []string{expression}})
	if err != nil {
		return ""
	}
	return rule.Expressions()[0]
}
