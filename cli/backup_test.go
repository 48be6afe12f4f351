package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/server/servertest"
)

func TestBackupAndRestoreReportAnomalies(t *testing.T) {
	for _, count := range []string{"0", "2"} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Orrery-Anomalies", count)
			io.WriteString(w, `{"anomalies":`+count+`}`)
		}))
		t.Cleanup(node.Close)
		f, path := newFixture(t), filepath.Join(t.TempDir(), "backup.db")
		for _, args := range [][]string{{"backup", path}, {"backup", "-"}, {"restore", "-y", path}} {
			code, out, errs := f.runCLI(append(args, "--addr", node.URL)...)
			warned := strings.Contains(errs, "anomalies in the backup: "+count) && strings.Contains(errs, "orrery cluster verify")
			if code != 0 || warned != (count != "0") || strings.Contains(out, "warning") {
				t.Errorf("%v with %s anomalies: got exit code %d and unexpected output:\n%s%s", args, count, code, out, errs)
			}
		}
	}
}

// TestRestoreAllowDiverged restores a backup that was taken during a divergence alarm. The node
// must reject the restore and suggest --allow-diverged. With that flag, the restore must succeed.
func TestRestoreAllowDiverged(t *testing.T) {
	f, path := newFixture(t), filepath.Join(t.TempDir(), "backup.db")
	f.env["ORRERY_ADDR"] = servertest.Start(t).URL
	writeDivergedBackup(t, path)
	if code, _, errs := f.runCLI("job", "submit", "echo"); code != 0 {
		t.Fatal(errs)
	}
	code, _, errs := f.runCLI("restore", path, "--yes")
	if code == 0 || !strings.Contains(errs, "diverged replicas") || !strings.Contains(errs, "pass --allow-diverged") {
		t.Fatalf("got exit code %d, want a rejection that names the flag:\n%s", code, errs)
	}
	if code, _, errs := f.runCLI("job", "show", "1"); code != 0 {
		t.Fatalf("the rejected restore removed the job: %s", errs)
	}
	if code, _, errs := f.runCLI("restore", path, "--yes", "--allow-diverged"); code == 0 || !strings.Contains(errs, "pass --allow-id-reuse") {
		t.Fatalf("got exit code %d, want a rejection because the backup is from another cluster:\n%s", code, errs)
	}
	if code, _, errs := f.runCLI("restore", path, "--yes", "--allow-diverged", "--allow-id-reuse"); code != 0 {
		t.Fatalf("got exit code %d with --allow-diverged:\n%s", code, errs)
	}
	if code, out, _ := f.runCLI("job", "show", "1"); code == 0 {
		t.Errorf("the job is not in the backup, but it exists after the restore:\n%s", out)
	}
	if code, _, errs := f.runCLI("job", "submit", "echo"); code != 0 {
		t.Errorf("submit after the restore: %s", errs)
	}
}

func TestRebuildAllowDiverged(t *testing.T) {
	f, path := newFixture(t), filepath.Join(t.TempDir(), "backup.db")
	writeDivergedBackup(t, path)
	args := []string{"cluster", "recover", "--data", t.TempDir(), "--from-backup", path, "--yes"}
	if code, _, errs := f.runCLI(args...); code == 0 || !strings.Contains(errs, "pass --allow-diverged") {
		t.Fatalf("got exit code %d, want a rejection that names the flag:\n%s", code, errs)
	}
	if code, _, errs := f.runCLI(append(args, "--allow-diverged")...); code != 0 {
		t.Fatalf("got exit code %d with --allow-diverged:\n%s", code, errs)
	}
}

// writeDivergedBackup backs up a cluster that has no jobs and has a divergence alarm.
func writeDivergedBackup(t *testing.T, path string) {
	t.Helper()
	l, stop := fsmtest.Open(t, t.TempDir())
	defer stop()
	l.Machine.SetDivergenceAlarm(true)
	if _, err := l.Machine.Backup(t.Context(), path, time.Now(), "test"); err != nil {
		t.Fatal(err)
	}
}

func TestBackupWarnsAboutDivergence(t *testing.T) {
	for _, alarm := range []string{"", "rows differ"} {
		f, path := newFixture(t), filepath.Join(t.TempDir(), "backup.db")
		f.stubResponse("POST /v1/cluster/backup", 200, "data")
		f.stubResponse("GET /v1/cluster", 200, `{"node":"n2","members":[{"id":"n1"},{"id":"n2","divergence":"`+alarm+`"}]}`)
		for _, args := range [][]string{{"backup", path}, {"backup", "-"}, {"backup", path, "--json"}} {
			code, out, errs := f.runCLI(args...)
			warned := strings.Contains(errs, "n2 reports diverged replicas: rows differ\na restore overwrites every replica")
			if code != 0 || warned != (alarm != "") || !warned && errs != "" || strings.Contains(out, "warning") {
				t.Errorf("%v with alarm %q: got exit code %d and unexpected output:\n%s%s", args, alarm, code, out, errs)
			}
		}
	}
}
