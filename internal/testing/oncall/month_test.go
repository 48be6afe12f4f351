package oncall

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var (
	days     = flag.String("days", "", "replay only these days of the month, such as 9-9 or 0-7; a hang counts only after five successes")
	showText = flag.Bool("text", false, "log the text of each of the month's messages")
)

const month = 31 * day

// period is a part of the replay. Day 0 is Saturday, January 1.
type period struct{ from, to time.Duration }

func (p period) contains(t time.Duration) bool { return p.from <= t && t < p.to }

// cronIncident is something that the operator must be told about.
type cronIncident struct {
	name string
	period
	// errors holds, by schedule, the line that the agent reports for the attempts that start during the incident.
	errors map[string]string
	// failsLate makes those attempts fail after their normal duration instead of immediately.
	failsLate bool
	// hangs is a schedule whose jobs block until the operator cancels them at the end of the incident.
	hangs string
	// deadHost loses power, and fullHost runs out of slots.
	deadHost, fullHost string
	clusterDown        bool
}

const psqlRefused = `psql: error: connection to server at "10.0.2.11", port 5432 failed: Connection refused`

var cronIncidents = []*cronIncident{
	{
		name: "release breaks a per-minute script", period: period{at(3, 1, 38), at(3, 4, 10)},
		errors: map[string]string{"app1-outbox": "ModuleNotFoundError: No module named 'jinja2'"},
	},
	{
		name: "nightly backup fails for two nights", period: period{at(3, 2, 0), at(4, 9, 0)}, failsLate: true,
		errors: map[string]string{"db1-backup": "upload failed: An error occurred (InvalidAccessKeyId) when calling PutObject"},
	},
	{
		name: "stale mount hangs jobs until they fill the slots", period: period{at(3, 2, 13), at(3, 4, 22)},
		hangs: "files1-scan-uploads", fullHost: "files1",
	},
	{name: "instant nightly job waits for a lock", period: period{at(9, 1, 30), at(9, 9, 5)}, hangs: "app1-clear-tokens"},
	{name: "host dies at night", period: period{at(9, 3, 33), at(9, 8, 14)}, deadHost: "mail1"},
	{
		name: "weekly report fails once", period: period{at(9, 7, 30), at(9, 8, 0)}, failsLate: true,
		errors: map[string]string{"etl1-kpi-report": "KeyError: 'region'"},
	},
	{
		name: "disk fills up", period: period{at(14, 0, 52), at(14, 6, 40)},
		errors: map[string]string{
			"db2-check-lag":   "mktemp: failed to create file via template '/tmp/tmp.XXXXXXXXXX': No space left on device",
			"db2-dump":        "gzip: stdout: No space left on device",
			"db2-pgbadger":    "FATAL: can't write to /var/www/report.html, No space left on device",
			"db2-table-sizes": "gzip: stdout: No space left on device",
		},
	},
	{
		name: "monthly job fails without output", period: period{at(14, 5, 0), at(14, 5, 30)},
		errors: map[string]string{"app1-invoices": ""},
	},
	{name: "hung job makes its schedule skip ticks", period: period{at(18, 21, 10), at(19, 1, 20)}, hangs: "app2-sync-crm"},
	{
		name: "shared database is down", period: period{at(18, 22, 57), at(18, 23, 48)},
		errors: map[string]string{
			"app1-outbox": psqlRefused, "app1-expire-carts": psqlRefused, "app1-exchange-rates": psqlRefused,
			"app2-close-books": psqlRefused, "db1-refresh-views": psqlRefused, "db1-wal-ship": psqlRefused,
			"db2-check-lag": psqlRefused, "etl1-load-orders": psqlRefused, "etl1-load-clicks": psqlRefused,
			"mail1-bounces":   "psycopg.OperationalError: connection refused",
			"web2-cache-warm": "503 Service Unavailable", "app2-stock-feed": "503 Service Unavailable",
		},
	},
	{
		name: "certificate renewal fails for days", period: period{at(22, 12, 0), at(25, 10, 0)},
		errors: map[string]string{"web1-certbot": "1 renew failure(s), 0 parse failure(s)", "web2-certbot": "1 renew failure(s), 0 parse failure(s)"},
	},
	{name: "cluster is down over midnight", period: period{at(23, 23, 33), at(24, 0, 14)}, clusterDown: true},
	{name: "long backup stalls", period: period{at(28, 2, 0), at(28, 8, 45)}, hangs: "db1-backup"},
	{name: "host crashes during its jobs", period: period{at(28, 1, 17), at(28, 2, 52)}, deadHost: "etl1"},
	{
		name: "frequent job fails once, with an error seen before", period: period{at(28, 2, 30), at(28, 2, 35)},
		errors: map[string]string{"app1-expire-carts": psqlRefused},
	},
}

// planRoutine adds the events that must not wake anybody.
func (f *fleet) planRoutine() {
	// Every host reboots on two patch days. Some jobs start late, but none is lost.
	for i, h := range f.hosts {
		for _, first := range []time.Duration{at(5, 13, 4), at(19, 13, 4)} {
			f.plan(first+time.Duration(i)*5*time.Minute+40*time.Second, func() { f.reboot(h) })
		}
	}
	f.plan(at(3, 0, 50), func() { f.reboot(f.host("ops1")) })

	// The database hosts are down for maintenance while their schedules are paused.
	for _, h := range []*host{f.host("db1"), f.host("db2")} {
		f.plan(at(12, 17, 41), func() { f.setPaused(h, true) })
		f.plan(at(12, 17, 46), func() { f.endSession(h, job.AgentLeft) })
		f.plan(at(12, 19, 2), func() { f.connect(h) })
		f.plan(at(12, 19, 8), func() { f.setPaused(h, false) })
	}

	// Retention runs only every four hours, because its polling would double the cost of the test.
	for t := time.Duration(0); t < month; t += 4 * time.Hour {
		f.plan(t, func() { f.plan(f.now()+90*time.Second, f.startRetention()) })
	}

	// The leader changes on quiet days, one second before many ticks, and twice in each incident.
	for _, t := range []time.Duration{at(3, 1, 0), at(7, 0, 0), at(16, 2, 0), at(26, 12, 0)} {
		f.plan(t-time.Second, f.elect)
	}
	for _, in := range cronIncidents {
		f.plan(in.from+5*time.Second, f.elect)
		f.plan((in.from+in.to)/2+20*time.Second, f.elect)
	}
}

func replayedPeriod(t *testing.T) period {
	t.Helper()
	switch {
	case *days != "":
		var first, last int
		if _, err := fmt.Sscanf(*days, "%d-%d", &first, &last); err != nil {
			t.Fatalf("-days %q is not a range such as 0-7: %v", *days, err)
		}
		return period{time.Duration(first) * day, time.Duration(last+1) * day}
	case testenv.IsLongRun():
		return period{0, month}
	}
	return period{at(3, 0, 45), at(3, 3, 45)}
}

func TestDefaultAlertNamesSchedules(t *testing.T) {
	testenv.SkipIfShort(t)
	replayed := replayedPeriod(t)
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		n := &node{FakeRaftLog: l, t: t, epoch: time.Now()}
		time.Sleep(replayed.from)
		f := newFleet(n)
		n.check = f.pacer.check
		n.start()
		defer n.stop()
		n.setDefaultAlert()
		f.planRoutine()
		for _, in := range cronIncidents {
			f.planIncident(in)
		}
		f.runUntil(replayed.to)
		t.Logf("seed %d: %d schedules, %d hosts, %d jobs", *seed, len(crontab), len(f.hosts), f.submitted)
		f.truth.score(t, n.messages(), replayed.to)
	})
}
