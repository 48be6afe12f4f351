package oncall

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// entryStyle is how a schedule was defined.
type entryStyle int

const (
	imported   entryStyle = iota // by `orrery import crontab`
	native                       // by hand: skips overlapping ticks, tries three times and never expires
	asHTTP                       // like native, with the type http
	asWorkflow                   // starts closeBooks
)

const closeBooks = `
workflow: ledger
steps:
  - {id: post, job: exec, requires: host=app2, max_attempts: 1, with: {argv: [/opt/ledger/post]}}
`

// Spreads of a duration, as the standard deviation of its logarithm.
const (
	steady  = 0.1
	varying = 0.3
	erratic = 0.7
)

// entry is a schedule. Its name starts with that of its host.
type entry struct {
	name, times string
	usual       time.Duration
	spread      float64
	style       entryStyle
}

var crontab = []*entry{
	{"web1-wp-cron", "*/5 * * * *", 600 * time.Millisecond, erratic, imported},
	{"web1-sessionclean", "9,39 * * * *", 400 * time.Millisecond, varying, imported},
	{"web1-certbot", "17 0,12 * * *", 3 * time.Second, erratic, imported},
	{"web1-logrotate", "25 6 * * *", 4 * time.Second, varying, imported},
	{"web1-sitemap", "40 3 * * *", 6 * time.Minute, varying, imported},
	{"web1-awstats", "10 * * * *", 25 * time.Second, varying, imported},
	{"web2-cache-warm", "*/15 * * * *", 20 * time.Second, varying, asHTTP},
	{"web2-sessionclean", "9,39 * * * *", 400 * time.Millisecond, varying, imported},
	{"web2-certbot", "43 0,12 * * *", 3 * time.Second, erratic, imported},
	{"web2-logrotate", "25 6 * * *", 4 * time.Second, varying, imported},
	{"web2-geoipupdate", "47 4 * * 3", 15 * time.Second, varying, imported},
	{"web2-purge-tmp", "0 4 * * *", 200 * time.Millisecond, varying, imported},
	{"app1-outbox", "* * * * *", 300 * time.Millisecond, varying, imported},
	{"app1-expire-carts", "*/10 * * * *", 700 * time.Millisecond, varying, imported},
	{"app1-exchange-rates", "5 * * * *", 2 * time.Second, erratic, imported},
	{"app1-digest", "0 7 * * 1-5", 12 * time.Minute, varying, imported},
	{"app1-invoices", "0 5 15 * *", 50 * time.Minute, steady, imported},
	{"app1-clear-tokens", "30 1 * * *", 500 * time.Millisecond, varying, imported},
	{"app2-sync-crm", "*/15 * * * *", 6 * time.Minute, erratic, native},
	{"app2-reindex", "20 */4 * * *", 14 * time.Minute, varying, imported},
	{"app2-renewals", "15 2 * * *", 3 * time.Minute, varying, imported},
	{"app2-close-books", "30 23 * * *", 8 * time.Minute, varying, asWorkflow},
	{"app2-dunning", "0 10 * * 1-5", 40 * time.Second, varying, imported},
	{"app2-stock-feed", "*/30 * * * *", 5 * time.Second, varying, asHTTP},
	{"db1-backup", "0 2 * * *", 35 * time.Minute, steady, imported},
	{"db1-backup-verify", "0 5 * * 0", 80 * time.Minute, steady, imported},
	{"db1-wal-ship", "*/5 * * * *", 500 * time.Millisecond, varying, imported},
	{"db1-vacuum", "30 3 * * *", 18 * time.Minute, varying, imported},
	{"db1-partitions", "0 0 25 * *", 2 * time.Second, varying, imported},
	{"db1-refresh-views", "12 * * * *", 90 * time.Second, varying, imported},
	{"db2-check-lag", "*/5 * * * *", 150 * time.Millisecond, varying, imported},
	{"db2-dump", "22 1 * * *", 25 * time.Minute, steady, imported},
	{"db2-pgbadger", "45 5 * * *", 4 * time.Minute, varying, imported},
	{"db2-refresh-staging", "0 20 * * 6", 150 * time.Minute, varying, imported},
	{"db2-fstrim", "0 1 * * 1", 45 * time.Second, erratic, imported},
	{"db2-table-sizes", "0 */6 * * *", 3 * time.Second, varying, imported},
	{"etl1-load-orders", "15 * * * *", 7 * time.Minute, varying, imported},
	{"etl1-load-clicks", "*/20 * * * *", 2 * time.Minute, erratic, imported},
	{"etl1-warehouse", "0 1 * * *", 130 * time.Minute, varying, native},
	{"etl1-kpi-report", "30 7 * * 1", 9 * time.Minute, varying, imported},
	{"etl1-partner-sftp", "45 4 * * *", 50 * time.Second, erratic, imported},
	{"etl1-tax-export", "0 6 1 * *", 20 * time.Minute, steady, imported},
	{"files1-scan-uploads", "*/5 * * * *", 600 * time.Millisecond, varying, imported},
	{"files1-thumbnails", "*/10 * * * *", 8 * time.Second, erratic, imported},
	{"files1-quota", "35 * * * *", 30 * time.Second, varying, imported},
	{"files1-offsite", "0 23 * * *", 40 * time.Minute, erratic, imported},
	{"files1-snapshot", "0 */2 * * *", 2 * time.Second, steady, imported},
	{"files1-scrub", "24 0 9 * *", 300 * time.Minute, steady, imported},
	{"mail1-bounces", "*/10 * * * *", 500 * time.Millisecond, varying, imported},
	{"mail1-freshclam", "50 * * * *", 6 * time.Second, erratic, imported},
	{"mail1-sa-update", "10 4 * * *", 20 * time.Second, varying, imported},
	{"mail1-pflogsumm", "55 23 * * *", 12 * time.Second, varying, imported},
	{"mail1-expunge", "30 4 * * 0", 11 * time.Minute, varying, imported},
	{"mail1-dmarc", "20 5 * * *", 35 * time.Second, varying, imported},
	{"ops1-heartbeat", "* * * * *", 100 * time.Millisecond, varying, imported},
	{"ops1-inventory", "*/30 * * * *", 15 * time.Second, varying, imported},
	{"ops1-apt-mirror", "0 3,15 * * *", 10 * time.Minute, erratic, imported},
	{"ops1-ldap-sync", "*/15 8-18 * * 1-5", 4 * time.Second, varying, imported},
	{"ops1-etckeeper", "50 2 * * *", 700 * time.Millisecond, varying, imported},
	{"ops1-prune-images", "0 22 * * 5", 5 * time.Minute, erratic, imported},
}

func (e *entry) host() string {
	host, _, _ := strings.Cut(e.name, "-")
	return host
}

// duration draws the duration of a healthy job. It never exceeds three times the usual duration plus
// a minute, so that no healthy job meets the definition of a hang.
func (e *entry) duration(r *rand.Rand) time.Duration {
	for {
		d := time.Duration(float64(e.usual) * math.Exp(e.spread*r.NormFloat64()))
		if d <= 3*e.usual+time.Minute {
			return d.Round(time.Millisecond)
		}
	}
}

func (e *entry) spec() model.ScheduleSpec {
	script := strings.TrimPrefix(e.name, e.host()+"-")
	s := model.ScheduleSpec{Expressions: []string{e.times}, Overlap: job.OverlapSkip}
	s.Template.Spec = model.Spec{
		Type: "exec", Requires: "host=" + e.host(), MaxAttempts: 3,
		Payload: fmt.Appendf(nil, `{"argv":["/bin/sh","-c","/usr/local/bin/%s"],"user":"root"}`, script),
	}
	switch e.style {
	case imported:
		s.Overlap = job.OverlapAllow
		s.Template.MaxAttempts = 1
		s.Template.ExpiresIn = 5 * job.Minute // the shortest that an import chooses
	case asHTTP:
		s.Template.Type = "http"
		s.Template.Payload = fmt.Appendf(nil, `{"url":"https://example.com/cron/%s"}`, script)
	case asWorkflow:
		s.Template = model.Template{}
		s.Workflow = "ledger"
	case native:
	}
	model.NormalizeScheduleSpec(&s)
	return s
}
