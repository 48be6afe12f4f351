package crontab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func namesOf(t *testing.T, user string, lines ...string) (names []string) {
	t.Helper()
	for _, s := range convert(t, Debian, user, strings.Join(lines, "\n")+"\n").Schedules {
		names = append(names, strings.TrimPrefix(s.Name, "db1-"))
	}
	return names
}

func TestNamesSayWhatEntriesDo(t *testing.T) {
	for _, c := range []struct{ command, want string }{
		{"cd /srv && A=1 ./venv/bin/python3.12 -u invoices.py >>a.log 2>&1", "invoices"},
		{"flock -w 5 /tmp/l nice -n 5 timeout -k 1 1h chronic sudo -u app env A=1 /opt/sendMail.sh", "send-mail"},
		{"flock -n /tmp/l -c 'cd /srv; . venv/bin/activate; python -m shop.export'", "shop-export"},
		{"bash -l -c 'cd /srv && bundle exec rake carts:expire --silent'", "carts-expire"},
		{`bash -lc 'bin/rails runner -e production '\''Cart.expire'\'''`, "cart-expire"},
		{"docker compose -f /srv/c.yml exec -T web python manage.py send_digest", "send-digest"},
		{"docker run --rm -v /a:/b acme/reindex:latest", "reindex"},
		{"docker system prune -f", "docker-system-prune"},
		{"su - app -c 'php -d a=1 artisan queue:prune'", "queue-prune"},
		{"test -x /bin/tool && perl -e 'sleep(9)' && tool -q renew", "tool-renew"},
		{"if [ -x /bin/a ]; then /opt/rotate; fi", "rotate"},
		{"pgrep relay || /opt/relay/bin/start.sh", "relay-start"},
		{"cd /srv/billing && git pull && node dist/index.js", "billing-index"},
		{"[ -e /x ] || { cd /; run-parts --report /etc/cron.nightly; }", "cron-nightly"},
		{"curl -m 9 'https://u:pw@shop.example.com/feeds/9f8a7b6c5d?key=abc'", "shop-feeds"},
		{"curl https://hc-ping.com/a/start; rsync -a /srv/photos/ b:", "rsync-photos"},
		{"find /srv/uploads -mtime +7 -delete", "clean-uploads"},
		{"pg_dump -U app shop | gzip >a.gz", "pg-dump-shop"},
		{"out=$(/opt/audit 2>&1) || echo $out", "audit"},
		{"$PHP -q $DIR/poll.php", "poll"},
		{"$TASK $API_TOKEN", "sync"},
		{"docker exec -u www wiki php /var/www/cron.php", "wiki-cron"},
		{"php /srv/shop/current/artisan schedule:run", "shop-schedule-run"},
		{"wget -O - example.com/index.php?task=digest", "example-digest"},
		{`psql -d shop -c "DELETE FROM carts"`, "psql-delete-from-carts"},
		{"mysqldump -u app -pabc shop", "mysqldump-shop"},
		{"systemctl is-active relay || systemctl restart relay", "restart-relay"},
		{">/var/log/relay.log", "truncate-relay-log"},
		{"cd /srv && python report.py --day $(date +%F)", "report"},
		{"python /srv/billing/service/runner.py", "billing-runner"},
		{"/srv/shop/deploy/cron.sh", "shop-cron"},
		{"$UNKNOWN", "cron"},
	} {
		if got := namesOf(t, "root", "TASK=/opt/sync", "API_TOKEN=abc", "@daily "+c.command)[0]; got != c.want {
			t.Errorf("%q: got %s, want %s", c.command, got, c.want)
		}
	}
}

func TestNamesSurviveEdits(t *testing.T) {
	before := namesOf(t, "alice", "@daily bin/backup.sh all")
	after := namesOf(t, "alice", "B=2", "@daily bin/backup.sh logs", "# new", "@hourly nice /opt/backup.sh all --level 9 >log")
	if before[0] != "alice-backup-all" || after[1] != before[0] {
		t.Errorf("got %v before and %v after", before, after)
	}
}

func TestSimilarEntriesGetDistinctNamesInAnyOrder(t *testing.T) {
	for want, lines := range map[string][]string{
		"[a-eu a-us]":     {"@daily a --password one --region eu", "@daily a --password two --region us"},
		"[a-shop a-blog]": {"@daily cd /shop && a", "@daily cd /blog && a"},
		"[a-default a-x]": {"@daily a", "@daily a -x"},
		"[a-daily a-sun]": {"@daily a", "@weekly a"},
		"[a-0600 a-1830]": {"0 6 * * * a", "30 18 * * * a"},
	} {
		got, reversed := namesOf(t, "root", lines...), namesOf(t, "root", lines[1], lines[0])
		slices.Reverse(reversed)
		if fmt.Sprint(got) != want || !slices.Equal(got, reversed) {
			t.Errorf("got %v, and %v in reverse order, want %s", got, reversed, want)
		}
	}
	if got := fmt.Sprint(namesOf(t, "root", "@daily a", "@daily a", "@daily a-2")); got != "[a a.2 a-2]" {
		t.Errorf("identical entries: got %s", got)
	}
}
