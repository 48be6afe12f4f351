package health

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFirstCheckReportsLongBackupOutage(t *testing.T) {
	for lag, want := range map[job.Duration]int{20 * job.Second: 0, job.Minute: 1} {
		f := &clusterFindings{firstSeen: map[[2]string]time.Time{}, statusByNode: map[string]*NodeStatus{
			"n1": {ContinuousBackup: api.BackupStatus{Location: "offsite", Lag: lag, Error: "unreachable"}},
		}}
		f.settings = &model.Settings{HealthGrace: 30 * job.Second}
		f.checkContinuousBackup("n1")
		if len(f.conditions) != want {
			t.Errorf("lag %s: got %v, want %d conditions", lag, f.conditions, want)
		}
	}
}
