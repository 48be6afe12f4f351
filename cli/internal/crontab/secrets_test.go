package crontab

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestCredentialsBecomeSecrets(t *testing.T) {
	for _, line := range []string{
		"PGPASSWORD=plumKettle", "MYSQL_PWD='plumKettle'", "BORG_PASSPHRASE=plumKettle", "SSHPASS=plumKettle",
		"AWS_SECRET_ACCESS_KEY=/plumKettle+", "APIKEY=plumKettle", "github_token=plumKettle",
		"DATABASE_URL=postgres://shop:plumKettle@db/shop", "DSN=host=db password=plumKettle",
		"SLACK_WEBHOOK_URL=https://example.com/plumKettle",
		"@daily PGPASSWORD=plumKettle pg_dump", "@daily export API_TOKEN='plumKettle'; sync",
		`@daily docker run -e DB_PASS="plumKettle" backup`, "@daily mysqldump --password=plumKettle shop",
		"FTPPASS=plumKettle", "DB_PASS_PROD=plumKettle", "API_KEY_2=plumKettle", "REDISCLI_AUTH=plumKettle", "PGPASSWORD=~plum.Kettle",
		"PD_ROUTING_KEY=plumKettle0f3a9c1e5b7d42a8c6e0f3", "@daily sudo -u mysql mysqldump -pplumKettle shop",
		"@daily docker exec mysql mysql -pplumKettle shop", "@daily ssh mysql mysqldump -pplumKettle shop",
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

func TestCommandsReceiveTheirCredentials(t *testing.T) {
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip(err)
	}

	for entry, want := range map[string]string{
		"PGPASSWORD=Zq\n@daily printenv PGPASSWORD":              "Zq",
		`@daily PGPASSWORD=Zq printenv PGPASSWORD`:               "Zq",
		`@daily PGPASSWORD=Zq\!plum~1 printenv PGPASSWORD`:       "Zq!plum~1",
		`@daily PGPASSWORD="Zq\!\$1" printenv PGPASSWORD`:        `Zq\!$1`,
		`@daily sh -c 'PGPASSWORD=Zq-plum printenv PGPASSWORD'`:  "Zq-plum",
		`@daily sh -c "A_TOKEN='Zq plum' printenv A_TOKEN"`:      "Zq plum",
		`@daily H=db; URL=pg://a:Zq-plum@$H/b printenv URL`:      "pg://a:Zq-plum@db/b",
		`@daily echo "pg://a:Zq@db/b" 'x?token=Zq-plum&a=1'`:     "pg://a:Zq@db/b x?token=Zq-plum&a=1",
		`@daily echo $(echo mysqldump -u root -pZq-plum shop)`:   "mysqldump -u root -pZq-plum shop",
		`@daily echo mysql -p'Zq plum' sshpass -p Zq-pear`:       "mysql -pZq plum sshpass -p Zq-pear",
		`@daily echo curl -u a:Zq -H "Authorization: Bearer Zq"`: "curl -u a:Zq -H Authorization: Bearer Zq",
		`@daily echo --api-key=Zq-plum --password Zq-pear`:       "--api-key=Zq-plum --password Zq-pear",
	} {
		im := convert(t, Debian, "alice", entry+"\n")
		var output bytes.Buffer
		if err := im.WriteYAML(&output); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(strings.ToLower(output.String()), "zq") || len(im.Warnings) > 0 {
			t.Errorf("%s: got the warnings %v and the output %s", entry, im.Warnings, &output)
		}

		cmd := exec.CommandContext(t.Context(), shell, "-c", string(im.Schedules[0].Template.Payload.script()))
		cmd.Env = cmd.Environ()
		for _, s := range im.Secrets {
			if strings.HasPrefix(s.Content(), `"value=" followed by`) {
				s.value = "value=" + s.value
			}
			if len(s.value) < job.MinSecretBytes {
				t.Errorf("%s: %q is too short for a secret", entry, s.value)
			}
			cmd.Env = append(cmd.Env, s.Name+"="+s.value)
		}
		if got, err := cmd.Output(); string(got) != want+"\n" {
			t.Errorf("%s: got %q and the error %v, want %q", entry, got, err, want)
		}
	}
}

func TestSettingsStayInSchedules(t *testing.T) {
	for _, line := range []string{
		"PGPASSFILE=/etc/pgpass", "RESTIC_PASSWORD_FILE=/etc/restic", "RESTIC_PASSWORD_COMMAND=pass restic",
		"SSH_KEY=/root/.ssh/id_ed25519", "ROUTING_KEY=orders", "SSH_ASKPASS=/bin/false", `PGPASSWORD=""`,
		"@daily PGPASSWORD=$(cat /etc/password) pg_dump", `@daily mysqldump --password="$PW"`,
		"USE_TOKEN=true", "PROXY_BYPASS=example.com", "@daily sort --key=2,3 a", "@daily mysql -P3306 -p shop && mkdir -pv a",
		"@daily ssh -o PasswordAuthentication=no -p2222 db", "@daily psql --password -h db", "@daily rsync rsync://db:873/a b@c:",
		"@daily find /var/backups/mysql -mtime +7 -print -delete", "@daily sudo -u mysql find /backups -print -delete",
		"@daily find /backups -name mysql -prune -o -print", "@daily docker run --name mysql -p3306:3306 mysql",
		"@daily ssh mysql -p2222 uptime", "SECRET_DIR=/etc/secrets",
	} {
		if im := convert(t, Debian, "alice", line+"\n@hourly report\n"); len(im.Secrets)+len(im.Warnings) > 0 {
			t.Errorf("%q: got the secrets %v and the warnings %v", line, im.Secrets, im.Warnings)
		}
	}
}

func TestPatternsAndNullAreNotPasswords(t *testing.T) {
	for _, command := range []string{
		`sed -i 's/password=.*/password=-/' app.log`, `grep -c 'token=[a-z]*' app.log`, `psql -c "UPDATE users SET reset_token=NULL"`,
	} {
		if got := convertOne(t, Debian, "@daily "+command).Template.Payload.script(); string(got) != command {
			t.Errorf("%s became %s", command, got)
		}
	}
}

func TestPasswordsThatStayCauseWarnings(t *testing.T) {
	for _, line := range []string{
		"@daily PGPASSWORD=plum${KETTLE} pg_dump", "@daily mysql -pplum'Kettle'", "SHELL=/bin/tcsh\n@daily mysql -pplumKettle",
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
