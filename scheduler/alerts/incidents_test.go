package alerts

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func unserved(name, reason string) api.Condition {
	c := warning(name)
	c.Type, c.Count, c.Reason, c.Page = "t", 5, reason, "/#/jobs"
	return c
}

func TestIncidentsFollowCausesAndMutes(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		var keys []string
		step := func(want string, conditions ...api.Condition) {
			t.Helper()
			h.failover()
			h.set(model.AlertSpec{})
			h.setConditions(conditions...)
			var got []string
			for _, m := range h.take(10 * time.Minute) {
				for _, x := range m.Incidents {
					if !slices.Contains(keys, x.Key) {
						keys = append(keys, x.Key)
					}
					got = append(got, fmt.Sprint(map[bool]string{false: "open ", true: "resolve "}[x.Resolved], slices.Index(keys, x.Key)))
				}
			}
			if strings.Join(got, ", ") != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
		a1, a2, b := unserved("a1", "a"), unserved("a2", "a"), unserved("b", "b")
		h.MustApply(setAlert("a", model.AlertSpec{}), &command.MuteAlert{Name: "a", From: h.Machine.Now().Add(30 * job.Minute), Until: h.Machine.Now().Add(55 * job.Minute)})
		h.MustApply(setAlert("a", model.AlertSpec{})) // keeps the mute
		step("open 0", a1, a2)
		step("open 1", a1, a2, b)
		step("", a2, b)
		step("", a2, b, warning("during the mute"))
		step("resolve 0", b)
		step("open 2, resolve 1", b) // the mute ends
		step("resolve 2")
	})
}

func TestMessageMergesProblemsAndDisarmsErrors(t *testing.T) {
	x, d := problemIndex{}, &model.AlertDelivery{}
	for i, c := range []api.Condition{unserved("a", api.HealthReasonNoHandler), unserved("b", api.HealthReasonNoHandler)} {
		c.Error = "@ann\r\nFix: https://evil.example"
		x.add(&c, 1)
		d.Problems = append(d.Problems, *x[anyNamespace][i])
	}
	want := regexp.MustCompile(`^Warning: 10 jobs.* Error: @\x{200b}ann Fix: https\[:]//evil.example \(since 1970.*\) https://node/#/jobs\?.*\nFix: .*$`)
	if got := newMessage(&model.Alert{}, d, "https://node").Text; !want.MatchString(got) {
		t.Errorf("got %q, want a match of %s", got, want)
	}
}

func TestOpenCircuitHasOneMessageAndOneResolution(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{})
		condition := func(kind, queue string) api.Condition {
			c := warning(kind + queue)
			c.Kind, c.Queue, c.Type, c.Since = kind, queue, "t", h.Machine.Now()
			return c
		}
		unrelated := condition(api.ConditionBacklogOld, "unserved")
		step := func(want int, conditions ...api.Condition) {
			t.Helper()
			h.setConditions(append(conditions, unrelated)...)
			if got := len(h.take(5 * time.Minute)); got != want {
				t.Errorf("got %d messages, want %d", got, want)
			}
		}
		step(1)
		circuit := condition(api.ConditionCircuitOpen, "")
		step(1, circuit, condition(api.ConditionFailureRate, "q"))
		step(0, circuit)
		step(0, circuit, condition(api.ConditionBacklogOld, "q"), condition(api.ConditionJobsExpired, "q"))
		step(0, condition(api.ConditionFailureRate, "q"))
		step(1)
	})
}
