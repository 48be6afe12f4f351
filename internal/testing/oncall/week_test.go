package oncall

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var (
	seed       = flag.Uint64("seed", 1, "seed of the traffic")
	everyCheck = flag.Bool("every-check", false, "check health as often as a real node does, which is several times slower")
)

func TestMain(m *testing.M) { os.Exit(testenv.RunMain(m)) }

const (
	day              = 24 * time.Hour
	maxReportDelay   = 5 * time.Minute
	maxOtherMessages = 2
)

// at returns a time of the replay, as an offset from the start of day 0.
func at(d, hour, minute time.Duration) time.Duration {
	return d*day + hour*time.Hour + minute*time.Minute
}

type incident struct {
	name         string
	start, lasts time.Duration
	// A report must contain one of the subjects.
	subjects []string
	// This share of jobType's attempts ends with effect.
	jobType string
	share   float64
	effect  outcome
	// deadQueue loses all its agents.
	deadQueue string
}

func (in *incident) end() time.Duration { return in.start + in.lasts }

var incidents = []incident{
	{
		name: "dependency is down while jobs keep retrying", start: at(1, 9, 37), lasts: 30 * time.Minute,
		subjects: []string{"payment.charge"}, jobType: "payment.charge", share: 1,
		effect: outcome{message: "dial tcp 10.2.0.{n}:443: connect: connection refused"},
	},
	{
		name: "release adds a new error to some jobs", start: at(1, 11, 3), lasts: 50 * time.Minute,
		subjects: []string{"email.send"}, jobType: "email.send", share: 0.15,
		effect: outcome{message: "TypeError: cannot read property 'locale' of undefined (user {id})", permanent: true},
	},
	{
		name: "known error surges", start: at(2, 15, 21), lasts: 2 * time.Hour,
		subjects: []string{"search.index"}, jobType: "search.index", share: 0.4, effect: throttled,
	},
	{
		name: "agents die at night", start: at(3, 3, 12), lasts: 45 * time.Minute,
		subjects: []string{"image.resize", "media"}, deadQueue: "media",
	},
	{
		name: "runs fail although their jobs complete", start: at(4, 13, 44), lasts: 40 * time.Minute,
		subjects: []string{"checkout"}, jobType: "order.reserve", share: 1, effect: outcome{result: `{"items":[]}`},
	},
	{
		name: "hourly schedule fails three times", start: at(5, 1, 0), lasts: 150 * time.Minute,
		subjects: []string{"hourly-backup", "db.dump"}, jobType: "db.dump", share: 1,
		effect: outcome{message: "write /backups/{id}.dump: no space left on device"},
	},
	{
		name: "attempts time out", start: at(6, 18, 26), lasts: 35 * time.Minute,
		subjects: []string{"webhook.deliver"}, jobType: "webhook.deliver", share: 0.8, effect: timedOut,
	},
	{
		name: "handlers hang and fill every slot", start: at(7, 14, 8), lasts: 40 * time.Minute,
		subjects: []string{"search.index", "indexing"}, jobType: "search.index", share: 1,
		effect: outcome{took: 40 * time.Minute},
	},
}

func TestDefaultAlert(t *testing.T) {
	testenv.SkipIfShort(t)
	warmUp, start, end, list := at(1, 5, 0), at(1, 8, 30), at(1, 13, 0), incidents[:2]
	if testenv.IsLongRun() {
		warmUp, start, end, list = 0, day, 8*day, incidents
	}
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		n := &node{FakeRaftLog: l, t: t, epoch: time.Now()}
		n.check = n.paceChecks
		time.Sleep(warmUp)
		n.start()
		defer n.stop()
		s := newShop(n, list)
		s.runUntil(start)
		n.setDefaultAlert()
		for _, in := range list {
			// The leader changes while the evidence builds up, and again after the report.
			for _, elapsed := range []time.Duration{40 * time.Second, in.lasts / 2} {
				s.runUntil(in.start + elapsed)
				n.failover()
			}
		}
		s.runUntil(end)
		t.Logf("seed %d: %d jobs, %d retries, %d dead letters", *seed,
			s.events[job.JobSubmitted], s.events[job.JobRetrying], s.events[job.JobFailed]+s.events[job.JobTimedOut])
		score(t, list, n.messages())
	})
}

// record holds what the alert has said about an incident.
type record struct {
	incident
	report   *message
	resolved bool
}

func (r *record) isNamedIn(text string) bool {
	return slices.ContainsFunc(r.subjects, func(s string) bool { return strings.Contains(text, s) })
}

// classify returns what a message means for the incident, or "unrelated".
func (r *record) classify(m *message) string {
	var firing, ended bool
	for _, p := range m.Data.Problems {
		if r.isNamedIn(strings.Join([]string{p.Cause, p.Type, p.Queue, p.Workflow, p.Schedule}, " ")) {
			firing, ended = firing || p.ResolvedAt == 0, ended || p.ResolvedAt != 0
		}
	}
	ongoing := m.at < r.end()
	switch {
	case firing && ongoing && r.report != nil:
		return "repeat"
	case firing && ongoing && r.isNamedIn(m.Title+m.Text):
		r.report = m
		return "report"
	case firing || !ended || r.report == nil:
		return "unrelated"
	case ongoing:
		return "early resolution"
	case !r.resolved:
		r.resolved = true
		return "resolution"
	}
	return "unrelated"
}

// score allows one report and one resolution for each incident. Every further message is noise.
func score(t *testing.T, list []incident, messages []*message) {
	records := make([]record, len(list))
	for i := range list {
		records[i].incident = list[i]
	}
	counts := map[string]int{}
	for _, m := range messages {
		class := "unrelated"
		for i := range slices.Backward(records) {
			if class == "unrelated" && m.at >= records[i].start {
				class = records[i].classify(m)
			}
		}
		if counts[class]++; counts[class] <= 30 {
			t.Logf("day %d %s %s: %s", m.at/day, time.Time{}.Add(m.at).Format(time.TimeOnly), class, m.Title)
		}
	}
	onTime := 0
	for _, r := range records {
		switch {
		case r.report == nil:
			t.Errorf("%s: NOT REPORTED", r.name)
		case r.report.at-r.start > maxReportDelay:
			t.Errorf("%s: reported LATE, after %s", r.name, r.report.at-r.start)
		default:
			onTime++
			t.Logf("%s: reported after %s", r.name, r.report.at-r.start)
		}
	}
	other := len(messages) - counts["report"] - counts["resolution"]
	t.Logf("%d of %d incidents on time; %d reports, %d resolutions, %d other messages (%d repeats, %d early resolutions, %d unrelated)",
		onTime, len(list), counts["report"], counts["resolution"], other, counts["repeat"], counts["early resolution"], counts["unrelated"])
	if other > maxOtherMessages {
		t.Errorf("got %d other messages, want at most %d", other, maxOtherMessages)
	}
}
