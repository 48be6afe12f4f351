package retention

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestArtifactsExpireUnlessReferenced(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		digest := func(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }
		for _, id := range []string{"0", "1", "2", "3"} {
			l.MustApply(&command.StartUpload{Upload: id, Digest: digest(id), Size: 1, Retention: job.Minute, QuotaBytes: 9})
			if id != "0" { // upload 0 is abandoned
				l.MustApply(&command.AppendUpload{Upload: id, Digest: digest(id), Data: []byte(id)})
			}
		}
		id := l.MustApply(submitCommand(model.Spec{Payload: job.JSON(`"` + digest("2") + `"`)}))[0].Job
		l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		l.MustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Input: job.JSON(`"` + digest("3") + `"`)}})
		wantOnly := func(digits ...string) {
			t.Helper()
			for _, digit := range digits {
				if _, err := l.Machine.Query().Artifact(t.Context(), "", digest(digit)); err != nil {
					t.Error(err)
				}
			}
			if got := l.Machine.Query().ArtifactUsage(""); got.Count != int64(len(digits)) {
				t.Errorf("got %+v, want %d artifacts", got, len(digits))
			}
		}
		advanceClock(15 * time.Minute)
		wantOnly("2", "3")
		l.MustApply(&command.Cancel{Job: id})
		advanceClock(time.Hour)
		wantOnly("3")
	})
}
