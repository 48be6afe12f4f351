package crontab

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestCredentialsBecomeSecrets(t *testing.T) {
	for _, line := range []string{
		"PGPASSWORD=plumKettle", "MYSQL_PWD='plumKettle'", "BORG_PASSPHRASE=plumKettle", "SSHPASS=plumKettle",
		"AWS_SECRET_ACCESS_KEY=/plumKettle+", "APIKEY=plumKettle", "github_token=plumKettle",
		"DATABASE_URL=postgres://shop:plumKettle@db/shop", "DSN=host=db password=plumKettle",
		"SLACK_WEBHOOK_URL=https://example.com/plumKettle",
		"@daily PGPASSWORD=plumKettle pg_dump", "@daily export API_TOKEN='plumKettle'; sync",
		`@daily docker run -e DB_PASS="plumKettle" backup`, "@daily mysqldump --password=plumKettle shop",
	} {
		im := convert(t, Debian, "alice", line+"\n@hourly report\n")
		var output bytes.Buffer
		if err := im.WriteYAML(&output); err != nil {
			t.Fatal(err)
		}

		printed := strings.ToLower(fmt.Sprint(&output, im.Warnings, im.LostMail))
		if len(im.Secrets) != 1 || len(im.Schedules[0].Template.Secrets) != 1 || strings.Contains(printed, "kettle") {
			t.Errorf("%q: got %d secrets and the output %s", line, len(im.Secrets), printed)
		}
	}
}

func TestSettingsStayInSchedules(t *testing.T) {
	for _, line := range []string{
		"PGPASSFILE=/etc/pgpass", "RESTIC_PASSWORD_FILE=/etc/restic", "RESTIC_PASSWORD_COMMAND=pass restic",
		"SSH_KEY=/root/.ssh/id_ed25519", "ROUTING_KEY=orders", "SSH_ASKPASS=/bin/false", `PGPASSWORD=""`,
		"@daily PGPASSWORD=$(cat /etc/password) pg_dump", `@daily mysqldump --password="$PW"`,
	} {
		if im := convert(t, Debian, "alice", line+"\n@hourly report\n"); len(im.Secrets)+len(im.Warnings) > 0 {
			t.Errorf("%q: got the secrets %v and the warnings %v", line, im.Secrets, im.Warnings)
		}
	}
}

func TestPasswordsThatStayCauseWarnings(t *testing.T) {
	for _, line := range []string{
		"PGPASSWORD=abc", "@daily PGPASSWORD=abc pg_dump", `@daily PGPASSWORD=plum\!Kettle pg_dump`,
		"@daily pg_dump postgres://shop:plumKettle@db/shop", "@daily ssh db 'PGPASSWORD=plumKettle pg_dump'",
	} {
		im := convert(t, Debian, "alice", line+"\n")
		if len(im.Secrets) > 0 || len(im.Warnings) != 1 || !strings.Contains(im.Warnings[0].Message, "anyone who can view") {
			t.Errorf("%q: got the secrets %v and the warnings %v", line, im.Secrets, im.Warnings)
		}
	}
}

func TestEachValueHasItsOwnSecret(t *testing.T) {
	im := convert(t, Debian, "alice", `PGPASSWORD=first-value
@daily a
PGPASSWORD=second-value
@daily PGPASSWORD=first-value b
SHELL=/bin/tcsh
@daily c
`)
	im.Add(File{"other", "bob"}, "PGPASSWORD=first-value\n@daily d\n")

	want := []string{
		`[CRON_DB1_ALICE_PGPASSWORD] [/bin/sh -c export PGPASSWORD="$CRON_DB1_ALICE_PGPASSWORD"; a]`,
		`[CRON_DB1_ALICE_PGPASSWORD CRON_DB1_ALICE_PGPASSWORD__2] [/bin/sh -c export PGPASSWORD="$CRON_DB1_ALICE_PGPASSWORD__2"; PGPASSWORD="$CRON_DB1_ALICE_PGPASSWORD" b]`,
		`[CRON_DB1_ALICE_PGPASSWORD__2] [/bin/sh -c export PGPASSWORD="$CRON_DB1_ALICE_PGPASSWORD__2"; exec "$@" sh /bin/tcsh -c c]`,
		`[CRON_DB1_BOB_PGPASSWORD] [/bin/sh -c export PGPASSWORD="$CRON_DB1_BOB_PGPASSWORD"; d]`,
	}
	for i, s := range im.Schedules {
		if got := fmt.Sprint(s.Template.Secrets, s.Template.Payload.Argv); got != want[i] {
			t.Errorf("got %s, want %s", got, want[i])
		}
	}
}

func TestFingerprintRevealsNothingAboutPasswords(t *testing.T) {
	fingerprintWith := func(password string) text {
		return convertOne(t, Debian, "PGPASSWORD="+password+"\n@daily API_KEY="+password+" a").Template.Metadata["crontab_entry"]
	}
	if a, b := fingerprintWith("first-value"), fingerprintWith("second-value"); a != b {
		t.Errorf("got %s and %s", a, b)
	}
}
