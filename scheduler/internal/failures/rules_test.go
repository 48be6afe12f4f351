package failures

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// traffic feeds evenly spaced jobs to the rules. Every failed job uses up five attempts.
type traffic struct {
	Stats
	random *rand.Rand
	now    job.Time
	gap    job.Duration
	firing bool
}

// run returns how often the subject started or stopped having an incident.
func (x *traffic) run(d job.Duration, rate float64, group string) (changes int) {
	settings := &model.Settings{HealthGrace: 30 * job.Second, HealthWindow: job.Hour}
	for end := x.now.Add(d); x.now < end; x.now = x.now.Add(x.gap) {
		if example := (Example{Group: group}); x.random.Float64() < rate {
			for attempt := range 5 {
				x.addFailure(failure{Example: example, Class: FailedAttempts, Repeated: attempt > 0}, x.now, settings)
			}
			x.addFailure(failure{Example: example, Class: DeadLetters, Repeated: false}, x.now, settings)
		} else {
			x.addSuccess(x.now, settings)
		}
		firing := x.NewError.IsIncident(x.now, job.Hour) || x.Meters[FailedAttempts].IsIncident(x.now, job.Hour) || x.Meters[DeadLetters].IsIncident(x.now, job.Hour)
		if firing != x.firing {
			x.firing, changes = firing, changes+1
		}
	}
	return changes
}

func TestFailureRules(t *testing.T) {
	for name, c := range map[string]struct {
		gap   job.Duration
		rate  float64
		group string
	}{
		"outage":          {job.Second, 1, "known"},
		"low volume":      {2 * job.Minute, 1, "known"},
		"partial":         {3 * job.Second, 0.2, "known"},
		"surge":           {job.Second / 5, 0.06, "known"},
		"rare, new error": {job.Second / 2, 0.01, "new"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := &traffic{random: rand.New(rand.NewPCG(1, 2)), now: 1_700_000_000_000, gap: c.gap}
			got := [...]int{x.run(7*job.Day, 0.01, "known"), x.run(5*job.Minute, c.rate, c.group), x.run(20*job.Hour, c.rate, c.group), x.run(30*job.Minute, 0.01, "known")}
			if want := [...]int{0, 1, 0, 1}; got != want {
				t.Errorf("got %v changes before, at the start of, during and after the incident, want %v", got, want)
			}
		})
	}
}

func newTraffic() *traffic {
	return &traffic{random: rand.New(rand.NewPCG(1, 2)), now: 1_700_000_000_000, gap: 3 * job.Second}
}

func TestChronicFailuresBecomeUsual(t *testing.T) {
	for _, rate := range []float64{0.03, 0.05, 0.1, 0.2, 0.4} {
		x := newTraffic()
		x.run(2*job.Day, rate, "known")
		if changes := x.run(5*job.Day, rate, "known"); changes > 0 || x.firing {
			t.Errorf("rate %v: got %d changes and firing=%v, want silence", rate, changes, x.firing)
		}
		if x.run(5*job.Minute, 1, "known") != 1 || x.run(2*job.Day, 1, "known") != 0 {
			t.Errorf("rate %v: an outage was not one lasting incident", rate)
		}
	}
}

func TestNewErrorAmongUniqueMessages(t *testing.T) {
	x := newTraffic()
	for i := range 3 * maxKnownErrors {
		x.run(10*job.Minute, 0, "")
		x.run(x.gap, 1, strconv.Itoa(i))
	}
	if x.run(3*x.gap, 1, "new"); x.NewError.Example.Group != "new" {
		t.Errorf("got the new error %+v", x.NewError)
	}
}

func TestIncidentWorsens(t *testing.T) {
	for rates, want := range map[[2]float64]bool{
		{0.05, 0.25}: true, {0.1, 0.4}: true, {0.1, 0.7}: true, {0.2, 0.55}: true, {0.4, 1}: true,
		{0.01, 0.7}: false, {0.1, 0.1}: false, {0.3, 0.4}: false, {0.9, 0.7}: false,
	} {
		x := newTraffic()
		x.run(job.Day, 0.01, "known")
		x.run(job.Hour, rates[0], "known")
		start := x.now
		if x.run(20*job.Minute, rates[1], "known"); (x.WorsenedAt > start) != want {
			t.Errorf("rates %v: got WorsenedAt=%v, want set=%v", rates, x.WorsenedAt, want)
		}
	}
}

func TestIncidentWorsensAfterFewDeadLetters(t *testing.T) {
	for rate, want := range map[float64]bool{0.01: false, 0.3: true, 1: true} {
		for n := range job.Duration(3) {
			x := newTraffic()
			x.run((n+1)*x.gap, 1, "known")
			if x.run(10*job.Minute, rate, "known"); (x.WorsenedAt != 0) != want {
				t.Errorf("rate %v after %d dead letters: got WorsenedAt=%v, want set=%v", rate, n+1, x.WorsenedAt, want)
			}
		}
	}
}
