package failures

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// In a burst, the result log records neither the order of results nor every error group.
func TestBurstKeepsItsFailureRate(t *testing.T) {
	const now, jobs = 1_700_000_000_000, 50_000
	for rate, want := range map[float64]bool{0.01: false, 0.3: true, 1: true} {
		random := rand.New(rand.NewPCG(1, 2))
		var l record.ResultLog
		for i := range jobs {
			r := record.Result{Kind: record.ResultCompleted}
			if random.Float64() < rate {
				r = record.Result{Kind: record.ResultAttemptFailed, ErrorGroup: strconv.Itoa(i)}
			}
			l.Add(r, 1, "", now)
		}
		s := Evaluate(&l, &model.Settings{HealthWindow: job.Hour})
		if s.Results != jobs || len(l.Counts) > 100 {
			t.Errorf("rate %v: got %d results from %d counts, want %d from at most 100", rate, s.Results, len(l.Counts), jobs)
		}
		if got := s.Meters[FailedAttempts].IsIncident(now, job.Hour); got != want {
			t.Errorf("rate %v: got incident=%v, want %v", rate, got, want)
		}
	}
}

func TestUnreadableSummaryIsIgnored(t *testing.T) {
	l := record.ResultLog{Aggregate: []byte("another format")}
	l.Add(record.Result{Kind: record.ResultCompleted}, 0, "", 1)
	if s := Evaluate(&l, &model.Settings{}); s.Results != 1 {
		t.Errorf("got %d results, want 1", s.Results)
	}
}

func TestIncidentSpansResultsThatShareACount(t *testing.T) {
	const start = 1_700_000_000_000
	var l record.ResultLog
	for elapsed := range job.Time(20) {
		l.Add(record.Result{Kind: record.ResultDeadLetter}, 1, "", start+elapsed)
	}
	m := Evaluate(&l, &model.Settings{HealthWindow: job.Hour}).Meters[DeadLetters]
	if m.Since != start || m.LastAt != start+19 {
		t.Errorf("got an incident from %d to %d, want it from the first failure to the last", m.Since, m.LastAt)
	}
}

func TestFirstDeadLetterOfAnIncidentIsReported(t *testing.T) {
	const now = 1_700_000_000_000
	for group, want := range map[string]bool{"refused": true, "unrelated": false} {
		var l record.ResultLog
		l.Add(record.Result{Kind: record.ResultCompleted}, 0, "", now)
		for range 10 {
			l.Add(record.Result{Kind: record.ResultAttemptFailed, ErrorGroup: "refused"}, 1, "", now)
		}
		l.Add(record.Result{Kind: record.ResultDeadLetter, ErrorGroup: group}, 1, "", now)
		if got := Evaluate(&l, &model.Settings{HealthWindow: job.Hour}).Meters[DeadLetters].IsIncident(now, job.Hour); got != want {
			t.Errorf("%s: got incident=%v, want %v", group, got, want)
		}
	}
}
