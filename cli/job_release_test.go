package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/server/simtest"
)

func TestJobReleaseByType(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		n := startActionNode(t, cluster)
		for _, delay := range []string{"1s", "1s", "1h"} {
			n.cli("job", "submit", "remote", "--delay", delay)
		}
		time.Sleep(3 * time.Second)
		if out := n.cli("job", "release", "--type", "remote"); strings.Count(out, `"type":"remote"`) != 2 {
			t.Errorf("got %s, want the two held jobs", out)
		}
	})
}

func TestJobReleaseIgnoresRepeatedID(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, cluster *simtest.Cluster) {
		n := startActionNode(t, cluster)
		n.cli("job", "submit", "remote")
		time.Sleep(3 * time.Second)
		if out := n.cli("job", "release", "1", "1"); strings.Count(out, `"type":"remote"`) != 1 {
			t.Errorf("got %s, want one release", out)
		}
	})
}

func TestJobShowStatesLeaseWaitOnce(t *testing.T) {
	f := newFixture(t)
	f.stubResponse("GET /v1/jobs/7", 200, `{"id":7,"state":"running","agent_lost":true}`)
	f.stubResponse("GET /v1/jobs/7/explain", 200, `{"reasons":[{"text":"its lease expires in 4m"}]}`)
	if _, out, errs := f.runCLI("job", "show", "7"); strings.Count(out, "lease") != 1 {
		t.Errorf("want one mention of the lease, got:\n%s%s", out, errs)
	}
}
